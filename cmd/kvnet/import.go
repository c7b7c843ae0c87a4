package main

import (
	"cmp"
	"context"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/northbound/cli"
	"kvnet/northbound/client"
)

func importCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "import --from URL",
		Short: "Import the objects of a running ONOS",
		Long: `This compares the networks, security groups, routers, load balancers and floating IPs
of a running ONOS with those of kvnet, and shows what would be written. With --yes it is
done. ONOS isn't changed. A warning follows if ONOS would delete its rules after a rollback.

ONOS's REST tells neither nodes nor ports. If kvnet watches Kubernetes they come from
there; else give the lists that ONOS's shell prints:
  ssh -p 8101 onos@ONOS kubevirt-nodes -j > nodes.json
  ssh -p 8101 onos@ONOS kubevirt-ports -j > ports.json

What kvnet has already stays as it is, but for what traffic depends on: the gateway of a
router, the MAC of its upstream router and the address of a port are ONOS's afterwards.
With --replace everything else that differs becomes as in ONOS, too.

A second call writes what the first one couldn't. With --save everything that was read is
kept in a file, which --from takes in the place of ONOS's address: so it can be called
when ONOS is stopped. docs/moving-from-onos.md says when to do what.

Kvnet's password is taken from KVNET_PASSWORD, that of ONOS from ONOS_PASSWORD; it is
"rocks" if there is none.`,
		Args: usage.Arguments(),
	})
	i := cli.Import{ONOS: client.Client{Password: cmp.Or(os.Getenv("ONOS_PASSWORD"), "rocks"), Timeout: callTimeout}}
	f := c.Flags()
	from := f.String("from", "", "address of ONOS's REST, such as http://onos:8181, or a file that --save has written")
	f.StringVar(&i.ONOS.User, "from-user", "onos", "account of ONOS; its password is taken from ONOS_PASSWORD")
	f.StringVar(&i.Nodes, "nodes", "", "file with what `kubevirt-nodes -j` prints")
	f.StringVar(&i.Ports, "ports", "", "file with what `kubevirt-ports -j` prints")
	f.StringVar(&i.Save, "save", "", "write what was read to this file")
	f.BoolVar(&i.Replace, "replace", false, "also replace what is otherwise in kvnet than in ONOS")
	f.BoolVar(&i.Write, "yes", false, "do it, rather than only show what would be done")
	return c.runs(func(ctx context.Context, s cli.Session, _ []string) error {
		switch err := usage.CheckURL(*from); {
		case *from == "":
			return usage.Errorf("--from is needed: the address of ONOS's REST, such as http://onos:8181")
		case err == nil:
			i.ONOS.URL = *from
		case strings.Contains(*from, "://"):
			return usage.Errorf("--from: %w", err)
		default:
			i.File = *from
		}
		return s.Import(ctx, i)
	})
}
