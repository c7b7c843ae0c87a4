// Package settings fills the flags of the server and the agent from the environment and from a YAML file.
package settings

import (
	"errors"
	"os"

	"github.com/spf13/pflag"

	"kvnet/cmd/internal/usage"
)

// Load sets the flags that were not given from the environment, and then from the
// YAML file. file is the value of --config, which the environment may set too.
func Load(f *pflag.FlagSet, file *string) error {
	set := func(fl *pflag.Flag, value, where string) error {
		if err := f.Set(fl.Name, settingText(fl, value)); err != nil {
			return usage.Errorf("%s: %s: %s", where, fl.Name, usage.WrongValue(fl, value))
		}
		return nil
	}
	given := map[string]bool{}
	f.Visit(func(fl *pflag.Flag) { given[fl.Name] = true })
	var errs []error
	f.VisitAll(func(fl *pflag.Flag) {
		env := variable(fl)
		if v, ok := os.LookupEnv(env); ok && !given[fl.Name] && fl.Name != "help" {
			given[fl.Name] = true
			errs = append(errs, set(fl, v, env))
		}
	})
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if *file != "" {
		if err := applySettingsFile(f, *file, given); err != nil {
			return err
		}
	}
	return trimLists(f)
}
