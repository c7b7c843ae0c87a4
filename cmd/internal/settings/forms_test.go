package settings

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// eachSource gives a text to the flag that define adds: on the command line, as a variable and in a file.
func eachSource[T any](t *testing.T, text string, define func(*pflag.FlagSet) *T, check func(source string, got T, err error)) {
	for _, source := range []string{"flag", "variable", "file"} {
		t.Run(source, func(t *testing.T) {
			cmd := &cobra.Command{}
			value := define(cmd.Flags())
			AcceptUsualForms(cmd)
			var file string
			var err error
			switch source {
			case "flag":
				err = cmd.Flags().Parse([]string{"--value", text})
			case "variable":
				t.Setenv(variable(cmd.Flags().Lookup("value")), text)
			case "file":
				file = filepath.Join(t.TempDir(), "settings.yaml")
				err = os.WriteFile(file, []byte("value: "+strconv.Quote(text)), 0o600)
			}
			if err == nil {
				err = Load(cmd.Flags(), &file)
			}
			check(source, *value, err)
		})
	}
}

func TestADurationMayHaveDaysAndWeeks(t *testing.T) {
	const (
		day     = 24 * time.Hour
		refused = 0
	)
	define := func(f *pflag.FlagSet) *time.Duration { return f.Duration("value", time.Second, "") }
	for text, want := range map[string]time.Duration{
		"7d": 7 * day, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour, "2w1d": 15 * day, "90m": 90 * time.Minute,
		"d": refused, "1.2.3d": refused, "7days": refused, "999999999d": refused,
	} {
		eachSource(t, text, define, func(source string, got time.Duration, err error) {
			if (err != nil) != (want == refused) || err == nil && got != want {
				t.Errorf("%q as a %s: %s, %v; want %s", text, source, got, err, want)
			}
		})
	}
}

func TestAListMayHaveSpacesAndLines(t *testing.T) {
	define := func(f *pflag.FlagSet) *[]string { return f.StringSlice("value", []string{"*"}, "") }
	for _, text := range []string{"a,b", "a, b", " a ,b, ", "a\nb\n", "a,\nb"} {
		eachSource(t, text, define, func(source string, got []string, err error) {
			if source == "flag" && slices.Contains([]byte(text), '\n') {
				return // a shell has split it
			}
			if err != nil || !slices.Equal(got, []string{"a", "b"}) {
				t.Errorf("%q as a %s: %q, %v", text, source, got, err)
			}
		})
	}
}
