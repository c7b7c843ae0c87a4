package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

func adoptCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "adopt [--cookie VALUE/MASK]",
		Short: "Take over switches from ONOS or another kvnet cluster",
		Long: `Take over switches from ONOS or another kvnet cluster. kvnet does not program such a switch
until it is adopted. Without --yes this is a dry run, which shows the rules and groups that
would be replaced, removed and added on each connected switch.

Without --cookie, it adopts the switches and hosts of another kvnet cluster, or of one whose
data is lost. If this server was started with the wrong --data-dir, correct that instead.

With --cookie, it replaces ONOS's rules on each switch in one step, adding kvnet's rules
first so that no packet is lost. Stop ONOS first, or it reinstalls its rules.
The upper 16 bits of an ONOS cookie are the application id:
  kvnet adopt --cookie 0x00b5000000000000/0xffff000000000000
A switch with rules for a feature that kvnet does not support is skipped, unless you pass
--remove-unsupported.`,
		Args: usage.Arguments(),
	})
	var a client.Adoption
	f := c.Flags()
	f.StringVar(&a.Cookie, "cookie", "", "cookie and mask of ONOS's rules, VALUE/MASK; default: switches of another kvnet")
	f.StringVar(&a.Switch, "switch", "", "only this switch (of:…); default: all connected switches")
	yes := f.Bool("yes", false, "apply the changes; without it, only show them")
	f.BoolVar(&a.RemoveUnsupported, "remove-unsupported", false, "also remove rules for features that kvnet does not support")
	f.BoolVar(&a.WithoutVMs, "without-vms", false, "replace ONOS's rules even if kvnet has no VM ports")
	return c.runs(func(ctx context.Context, s cli.Session, _ []string) error {
		if _, _, err := api.ParseCookie(a.Cookie); a.Cookie != "" && err != nil {
			return usage.Errorf("--cookie: %w", err)
		}
		if _, err := model.ParseDPID(a.Switch); a.Switch != "" && err != nil {
			return usage.Errorf("--switch: %w", err)
		}
		a.DryRun = !*yes
		return s.Adopt(ctx, a)
	})
}
