package statedir

import (
	"errors"
	"os"
	"testing"

	"github.com/google/renameio/v2"

	"kvnet/internal/test/testenv"
)

func TestKeyIsReadableOnlyByTheUserOfOpenVSwitch(t *testing.T) {
	testenv.NeedRoot(t) // to give a file away
	dir := Dir(t.TempDir())
	for _, want := range []Owner{Self(), {uid: 1234, gid: 1235}} { // Open vSwitch starts after the agent
		if err := dir.write(KeyPairFile, []byte("key"), want); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(dir.Path(KeyPairFile))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := OwnerOf(dir.Path(KeyPairFile)); err != nil || got != want || info.Mode().Perm() != 0o600 {
			t.Errorf("owner %v, mode %s, %v; want %v and mode 600", got, info.Mode(), err, want)
		}
	}
}

func TestWriteRemovesTheLeftoversOfAKilledAgent(t *testing.T) {
	dir := Dir(t.TempDir())
	interrupted, err := renameio.NewPendingFile(dir.Path(KeyPairFile), renameio.WithTempDir(string(dir)))
	if err != nil {
		t.Fatal(err)
	}
	defer interrupted.Close()
	other := "." + KeyPairFile + ".swp"
	if err := errors.Join(os.WriteFile(dir.Path(other), nil, 0o600), dir.write(KeyPairFile, []byte("key"), Self())); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(string(dir)); err != nil || len(left) != 2 || left[0].Name() != other {
		t.Errorf("left: %v, %v; want %s and %s", left, err, other, KeyPairFile)
	}
}
