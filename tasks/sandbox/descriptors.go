package sandbox

import (
	"context"
	"runtime"

	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"

	"gotong/tasks"
)

// descriptorBytes is what the engine allocates for each number up to a guest's highest
// descriptor.
const descriptorBytes = 8

// boundDescriptors returns a context for instantiating WASI in which a guest cannot
// take gigabytes by giving a descriptor a high number. On Linux the required limit on
// data stops such a guest; other systems might have no limit.
func boundDescriptors(ctx context.Context, limits tasks.Limits) context.Context {
	if runtime.GOOS == "linux" {
		return ctx
	}
	check := func(_ context.Context, _ api.Module, _ api.FunctionDefinition, params []uint64, _ experimental.StackIterator) {
		if to := api.DecodeI32(params[1]); int64(to)*descriptorBytes > limits.MemoryBytes+limitRunData {
			stopGuest(tasks.LimitMemory, "a descriptor with the number %d needs too much memory", to)
		}
	}
	return experimental.WithFunctionListenerFactory(ctx, experimental.FunctionListenerFactoryFunc(
		func(f api.FunctionDefinition) experimental.FunctionListener {
			if f.Name() != "fd_renumber" {
				return nil
			}
			return experimental.FunctionListenerFunc(check)
		}))
}
