package quote_test

import (
	"os/exec"
	"strings"
	"testing"

	"kvnet/internal/quote"
)

var names = []string{"blue/web-1", "web tier", "", "it's", "$(true) `true` *", "~", "a\nb", "\x1b[2J\\'é", "\u009b", "\u202eabc", "#", "{a,b}"}

func TestAShellReadsANameBack(t *testing.T) {
	t.Parallel()
	script := `printf '%s\0'`
	for _, name := range names {
		script += " " + quote.Shell(name)
	}
	out, err := exec.CommandContext(t.Context(), "bash", "-c", script).Output()
	if want := strings.Join(names, "\x00") + "\x00"; err != nil || string(out) != want {
		t.Errorf("%s\nprints %q, %v", script, out, err)
	}
	if got := quote.Operand("-x y"); got != "-- '-x y'" {
		t.Errorf("operand %s", got)
	}
}

func TestNoControlCharacterIsLeft(t *testing.T) {
	t.Parallel()
	for _, name := range names {
		for _, got := range []string{quote.Text(name), quote.Message(name), quote.Shell(name)} {
			if strings.ContainsAny(got, "\n\x1b\u009b\u202e") {
				t.Errorf("%q became %q", name, got)
			}
		}
	}
}
