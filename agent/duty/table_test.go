package duty

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/agent/statedir"
)

// namedDuty owns the file with its name, and has a function for its cleanup.
type namedDuty struct {
	name     string
	protects bool
	cleanup  func(name string) error
}

func (d *namedDuty) Info() Info { return Info{Files: []string{d.name + ".json"}, Protects: d.protects} }

func (*namedDuty) Apply(context.Context, Input) Result { return Result{} }

func (d *namedDuty) Cleanup(context.Context, func(string)) error { return d.cleanup(d.name) }

func TestCleanupKeepsFiltersAndFilesUntilTheBridgesAreGone(t *testing.T) {
	const allFiles = "encryption.json filter.json listener.json other"
	for failing, want := range map[string]struct{ steps, files string }{
		"listener":   {"listener", allFiles},
		"bridges":    {"listener bridges", allFiles},
		"encryption": {"listener bridges encryption", allFiles},
		"filter":     {"listener bridges encryption filter", allFiles},
		"nothing":    {"listener bridges encryption filter", "other"},
	} {
		t.Run(failing+" fails", func(t *testing.T) {
			dir := statedir.Dir(t.TempDir())
			for name := range strings.FieldsSeq(allFiles) {
				if err := os.WriteFile(dir.Path(name), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var steps []string
			step := func(name string) error {
				steps = append(steps, name)
				if name == failing {
					return errors.New("in use")
				}
				return nil
			}
			table := Table{
				{Duties: []Duty{&namedDuty{"filter", true, step}, &namedDuty{"listener", false, step}}},
				{Duties: []Duty{&namedDuty{"encryption", true, step}}},
			}

			err := table.Cleanup(t.Context(), dir, func() error { return step("bridges") }, func(string) {})
			if got := strings.Join(steps, " "); got != want.steps || (err == nil) != (failing == "nothing") {
				t.Errorf("the steps are %q with the error %v, want %q", got, err, want.steps)
			}
			files, _ := filepath.Glob(dir.Path("*")) // only a bad pattern is an error
			if got := strings.ReplaceAll(strings.Join(files, " "), string(dir)+"/", ""); got != want.files {
				t.Errorf("left: %q, want %q", got, want.files)
			}
		})
	}
}
