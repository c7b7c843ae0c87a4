package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/cli"
	"kvnet/northbound/client"
)

func adoptCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "adopt [--cookie VALUE/MASK]",
		Short: "Take over switches of another kvnet or of ONOS",
		Long: `Where another kvnet or ONOS has controlled a switch, kvnet writes nothing before it is
told to. This shows what a take-over does to each connected switch: how many rules the
former controller has there, how many of them one of kvnet's replaces and how many go,
how many groups go with them, how many rules kvnet adds, and which rules go. With --yes
it is done.

Without --cookie, switches are taken over that another kvnet controls, or one whose data
is lost. If this server was only started with the wrong --data-dir, start it with the
right one instead.

With --cookie, rules of ONOS are taken over: on each switch in one step, kvnet's own
rules first, so that no packet is lost. Stop ONOS before, or it writes its rules again.
ONOS's cookies have the application's id in the upper 16 bits:
  kvnet adopt --cookie 0x00b5000000000000/0xffff000000000000
Rules of a purpose that kvnet doesn't know are removed only with
--remove-unsupported; without it such a switch is left as it is.
The password is taken from KVNET_PASSWORD.`,
		Args: usage.Arguments(),
	})
	var a client.Adoption
	f := c.Flags()
	f.StringVar(&a.Cookie, "cookie", "", "cookie and mask of ONOS's rules, VALUE/MASK; default: switches of another kvnet")
	f.StringVar(&a.Switch, "switch", "", "only this switch (of:…); default: all that are connected")
	yes := f.Bool("yes", false, "do it, rather than only show what would be done")
	f.BoolVar(&a.RemoveUnsupported, "remove-unsupported", false, "also remove rules that do what kvnet can't do yet")
	f.BoolVar(&a.WithoutVMs, "without-vms", false, "take over rules of ONOS although kvnet knows no port of a VM")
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
