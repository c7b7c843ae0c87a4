package feed

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"

	"kvnet/internal/textfile/textfiletest"
)

func TestATokenIsReadInEveryEncoding(t *testing.T) {
	t.Parallel()
	for form, file := range textfiletest.Files(t, "abc.def\n") {
		if got, err := readToken("--token-file", file); err != nil || got != "abc.def" {
			t.Errorf("%s: %q, %v", form, got, err)
		}
	}
}

func TestAServiceAccountTokenNamesItsNode(t *testing.T) {
	jwt := func(claims string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
	}
	c := Config{ServiceAccountTokenFile: filepath.Join(t.TempDir(), "token")}
	for token, want := range map[string]string{
		jwt(`{"kubernetes.io":{"node":{"name":"w3"},"pod":{"name":"agent"}}}`): "w3",
		jwt(`{"kubernetes.io":{"pod":{"name":"agent"}}}`):                      "",
		jwt(`[`): "",
		"text":   "",
	} {
		if err := os.WriteFile(c.ServiceAccountTokenFile, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := c.nodeOfToken(); got != want {
			t.Errorf("%s names %q, want %q", token, got, want)
		}
	}
}
