package setup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"gotong/grid/disk"
	"gotong/grid/home"
	"gotong/grid/identity"
	"gotong/grid/invite"
	"gotong/grid/roster"
)

// A join that is interrupted may have made the new owner a member, so the same command
// has to go on with the same recovery phrase. Until the phrase was shown it lies in the
// home, sealed with the secret of the invite, which is in the code alone.

// joinPhraseInfo separates the key that seals a phrase from other keys.
const joinPhraseInfo = "gotong join phrase v1"

// maxSealedPhrase bounds the file: 32 bytes of entropy, nonce and tag.
const maxSealedPhrase = 32 + 12 + 16

func (h newHome) joinPhrase() string { return filepath.Join(h.Dir, joinPhraseName) }

func phraseCipher(code invite.Code) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, code.Secret[:], nil, joinPhraseInfo, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// openJoinPhrase returns the phrase of an earlier join by the same code; false when
// there was none.
func (h newHome) openJoinPhrase(code invite.Code) (phrase identity.Phrase, found bool, err error) {
	sealed, err := disk.ReadFile(h.joinPhrase(), maxSealedPhrase)
	if errors.Is(err, fs.ErrNotExist) {
		return identity.Phrase{}, false, nil
	} else if disk.IsSystem(err) {
		return identity.Phrase{}, false, err
	}
	aead, err := phraseCipher(code)
	if err != nil {
		return identity.Phrase{}, false, err
	}
	entropy, err := aead.Open(nil, nil, sealed, code.ID[:])
	if err != nil || len(entropy) != 32 { // of another code, or damaged
		return identity.Phrase{}, false, nil
	}
	return identity.PhraseOf([32]byte(entropy)), true, nil
}

// keepJoinPhrase returns the phrase with which an earlier join by the same code began,
// or a new one, which is durable then.
func (h newHome) keepJoinPhrase(code invite.Code) (identity.Phrase, error) {
	phrase, found, err := h.openJoinPhrase(code)
	if err != nil || found {
		return phrase, err
	}
	if phrase, err = identity.NewPhrase(); err != nil {
		return phrase, err
	}
	aead, err := phraseCipher(code)
	if err != nil {
		return phrase, err
	}
	return phrase, disk.WriteFile(h.joinPhrase(), aead.Seal(nil, nil, phrase.Entropy(), code.ID[:]), 0o600)
}

// ForgetJoinPhrase removes the sealed phrase of a new owner once it was shown.
func ForgetJoinPhrase(dir string) error {
	if err := disk.Remove(newHome{home.At(dir)}.joinPhrase()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// joinedBefore returns what an earlier join by the same code made, if it was
// interrupted before it could show the phrase. Otherwise ok is false.
func joinedBefore(dir string, code invite.Code) (made Made, ok bool, err error) {
	h := newHome{home.At(dir)}
	if !h.IsSetUp() {
		return Made{}, false, nil
	}
	phrase, ok, err := h.openJoinPhrase(code)
	if err != nil || !ok {
		return Made{}, false, err
	}
	release, err := h.Lock()
	if err != nil {
		return Made{}, false, err
	}
	defer release()
	node, err := identity.LoadNodeKey(h.State().Path(home.NodeKey))
	if err != nil {
		return Made{}, false, h.State().Unreadable(h.State().Path(home.NodeKey), err)
	}
	r, err := roster.Open(h.State().Path(home.Roster))
	if err != nil {
		return Made{}, false, h.State().Unreadable(h.State().Path(home.Roster), err)
	}
	s := newPeer{state: h.State(), node: node, phrase: phrase}
	member, _ := r.View().Member(node.PeerID())
	return s.result(r.View(), true), member.Owner == s.owner(), r.Close()
}

// An interrupted join that is given up leaves a member that never comes. Its node key
// is kept until this home joins by another code: then it takes itself out.

// keepAbandonedKey keeps the node key of an unfinished peer that is replaced by another
// one.
func (h newHome) keepAbandonedKey(s home.State) error {
	key, err := identity.LoadNodeKey(s.Path(home.NodeKey))
	if err != nil {
		return nil //nolint:nilerr // there is none that could have become a member
	}
	dir := filepath.Join(h.Dir, abandonedName)
	if err := home.MakePrivate(dir); err != nil {
		return err
	}
	return disk.Rename(s.Path(home.NodeKey), filepath.Join(dir, key.PeerID().String()))
}

// removeAbandoned removes the abandoned peers of this home from the grid. It ignores
// errors, because a member that never comes does no harm. Others learn of it when this
// peer is up.
func (h newHome) removeAbandoned(r *roster.Roster) {
	dir := filepath.Join(h.Dir, abandonedName)
	entries, _ := os.ReadDir(dir) // as a rule there is none
	for _, entry := range entries {
		key, err := identity.LoadNodeKey(filepath.Join(dir, entry.Name()))
		if err == nil && r.View().Status(key.PeerID()) == roster.StatusActive {
			_ = r.Remove(key, roster.RemoveParams{Peer: key.PeerID()})
		}
	}
}
