package state

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestImportersDoNotCompileTheTreesAgain(t *testing.T) {
	const handler = "kvnet/handlers/floatingip"
	const maxSize = 3 << 19 // about twice its size
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.Export}}", handler)
	list.Env = append(os.Environ(), "CGO_ENABLED=0") // as in make build, whose cache has the result
	path, err := list.Output()
	if err != nil {
		t.Fatalf("compile %s: %v", handler, err)
	}
	archive, err := os.ReadFile(strings.TrimSpace(string(path)))
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("the archive of %s has %d bytes", handler, len(archive))
	if len(archive) > maxSize {
		t.Errorf("that is more than %d: see opaque.go", maxSize)
	}
	for _, library := range []string{"tidwall/btree/v2", "statedb/part"} {
		if bytes.Contains(archive, []byte(library+".(*")) {
			t.Errorf("it has methods of %s: see opaque.go", library)
		}
	}
}
