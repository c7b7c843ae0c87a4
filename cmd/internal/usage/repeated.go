package usage

import (
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// WarnOfRepeatedFlags names each flag of a command line that takes one value and is given several.
// That is not refused, because scripts override a flag by repeating it.
func WarnOfRepeatedFlags(root *cobra.Command, args []string) {
	cmd, args, err := root.Find(args)
	if err != nil {
		return // running the command reports it
	}
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.AddFlagSet(cmd.Flags())
	values := map[string][]string{}
	err = flags.ParseAll(args, func(fl *pflag.Flag, value string) error {
		values[fl.Name] = append(values[fl.Name], value)
		return nil
	})
	if err != nil {
		return // likewise
	}
	flags.VisitAll(func(fl *pflag.Flag) {
		if _, isList := fl.Value.(pflag.SliceValue); !isList && len(slices.Compact(values[fl.Name])) > 1 {
			// The values are not shown, because a URL may have a password.
			root.PrintErrf("Warning: --%s takes one value, so only the last is used\n", fl.Name)
		}
	})
}
