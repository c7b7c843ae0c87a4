package contexts

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"kvnet/internal/document"
	"kvnet/northbound/client"
)

func TestAStoredPasswordFollowsNoRedirectToAnotherServer(t *testing.T) {
	var reached atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached.Store(true) }))
	defer other.Close()
	own := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer own.Close()
	path := filepath.Join(t.TempDir(), "contexts.yaml")
	if err := os.WriteFile(path, []byte("current-context: a\ncontexts: [{name: a, password: s3cret, url: '"+own.URL+"'}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"KVNET_URL", "KVNET_USER", "KVNET_PASSWORD", "KVNET_CONTEXT"} {
		t.Setenv(name, "")
	}
	t.Setenv("KVNET_CONTEXT_FILE", path)
	c, err := NewTarget(&cobra.Command{}).Client(io.Discard)
	if err != nil || c.Password != "s3cret" || c.URL != own.URL {
		t.Fatalf("client %+v, error %v", c, err)
	}
	if _, err := client.Routers.List(t.Context(), c); !client.Refused(err, http.StatusTemporaryRedirect) || reached.Load() {
		t.Errorf("error %v, other server reached: %t", err, reached.Load())
	}
}

func TestErrorsDoNotQuoteAMisplacedPassword(t *testing.T) {
	const start = "contexts:\n- name: a\n  url: http://h\n"
	for _, text := range []string{
		"s3cret", "contexts: s3cret", "contexts: [s3cret]", start + "  password: *s3cret", start + "  password: !s3cret x",
		start + "  password: [s3cret]", start + "  password: \"s3cret", start + "  s3cret: x", start + "  user: u\n    password:s3cret",
		start + "    password:s3cret", "contexts: [{name: a, url: 'http://u:s3cret@h'}]", "contexts:\n- name: a\n    password:s3cret",
	} {
		if err := new(file).parse([]byte(text)); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: error %v", text, err)
		}
	}
}

func FuzzAPasswordIsReadAsItWasSaved(f *testing.F) {
	for _, password := range []string{"rocks", " a ", "007", "null", "~", "#a: b", "'\"\\", "é\u0085\t"} {
		f.Add(password)
	}
	f.Fuzz(func(t *testing.T, input string) {
		_ = new(file).parse([]byte(input)) // must not panic
		password, err := readPassword(strings.NewReader(input), io.Discard)
		if err != nil {
			return
		}
		text, err := document.EncodeYAML(file{Contexts: []entry{{Name: "a", URL: "http://h", Password: password}}})
		var read file
		if err != nil || read.parse(text) != nil || read.Contexts[0].Password != password {
			t.Errorf("%q is saved as %s (%v)", password, text, err)
		}
	})
}

func TestAFileOfFormat1Opens(t *testing.T) {
	t.Setenv("KVNET_CONTEXT_FILE", "testdata/format-1.yaml")
	want := []entry{
		{Name: "lab", URL: "http://127.0.0.1:8181"},
		{Name: "site", URL: "https://a.example:8181,https://b.example:8181", User: "admin", Password: "007 #sample"},
	}
	if f, err := load(); err != nil || f.Current != "site" || !slices.Equal(f.Contexts, want) {
		t.Errorf("file %+v, error %v", f, err)
	}
}
