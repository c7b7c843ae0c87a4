package cli

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"kvnet/northbound/api"
)

func TestAFailedCommandRemovesOnlyTheFileThatItHasCreated(t *testing.T) {
	s, _ := sessionWith(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	for name, write := range map[string]func(file string) error{
		"capture":        func(file string) error { return s.Capture(t.Context(), api.CaptureQuery{VM: "red/vm"}, file) },
		"support-bundle": func(file string) error { return s.SaveSupportBundle(t.Context(), file) },
	} {
		file := filepath.Join(t.TempDir(), name)
		err := write(file)
		if _, statErr := os.Stat(file); err == nil || !errors.Is(statErr, fs.ErrNotExist) {
			t.Errorf("a refused %s returns %v, and its file: %v", name, err, statErr)
		}
		if err := os.WriteFile(file, []byte("earlier"), 0o600); err != nil {
			t.Fatal(err)
		}
		err = write(file)
		if content, _ := os.ReadFile(file); !errors.Is(err, fs.ErrExist) || string(content) != "earlier" {
			t.Errorf("%s returns %v for an existing file, and leaves %q in it", name, err, content)
		}
	}
}

func TestACaptureThatBreaksOffKeepsItsFile(t *testing.T) {
	s, _ := sessionWith(t, func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(api.CaptureChunk{Pcap: []byte("packets")}); err != nil {
			t.Error(err)
		}
	})
	file := filepath.Join(t.TempDir(), "vm.pcap")
	err := s.Capture(t.Context(), api.CaptureQuery{VM: "red/vm"}, file)
	if content, _ := os.ReadFile(file); err == nil || string(content) != "packets" {
		t.Errorf("it returns %v, and the file has %q", err, content)
	}
}
