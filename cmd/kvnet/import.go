package main

import (
	"cmp"
	"context"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
	"kvnet/northbound/client"
)

func importCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "import --from URL",
		Short: "Import the objects of a running ONOS",
		Long: `Import the networks, security groups, routers, load balancers and floating IPs of a running
ONOS. Without --yes this is a dry run. ONOS is not changed. The command warns if ONOS would
delete its rules after a rollback.

ONOS's REST API does not list nodes or ports. If kvnet watches Kubernetes, it gets them from
there. Otherwise export them from the ONOS shell, and pass them with --nodes and --ports:
  ssh -p 8101 onos@ONOS kubevirt-nodes -j > nodes.json
  ssh -p 8101 onos@ONOS kubevirt-ports -j > ports.json

Objects that already exist in kvnet take only the fields that running traffic depends on:
a router's gateway, its upstream router's MAC, and a port's address. --replace overwrites
the other fields too.

Repeat the command to resume an incomplete import. To import after ONOS has stopped, write
a file with --save and pass it to --from. See docs/tasks/moving-from-onos.md for the procedure.

The password for ONOS comes from ONOS_PASSWORD, and defaults to "rocks".`,
		Args: usage.Arguments(),
	})
	i := cli.Import{ONOS: client.Client{Password: cmp.Or(os.Getenv("ONOS_PASSWORD"), "rocks"), Timeout: callTimeout}}
	f := c.Flags()
	from := f.String("from", "", "URL of ONOS's REST API, such as http://onos:8181, or a file written by --save")
	f.StringVar(&i.ONOS.User, "from-user", "onos", "ONOS account name; the password comes from ONOS_PASSWORD")
	f.StringVar(&i.Nodes, "nodes", "", `file with the output of "kubevirt-nodes -j" in the ONOS shell`)
	f.StringVar(&i.Ports, "ports", "", `file with the output of "kubevirt-ports -j" in the ONOS shell`)
	f.StringVar(&i.Save, "save", "", "save the objects read from ONOS to this file")
	f.BoolVar(&i.Replace, "replace", false, "overwrite existing objects that differ from those in ONOS")
	f.BoolVar(&i.Write, "yes", false, "apply the changes; without it, only show them")
	return c.runs(func(ctx context.Context, s cli.Session, _ []string) error {
		switch err := usage.CheckURL(*from); {
		case *from == "":
			return usage.Errorf("--from is required: the URL of ONOS's REST API, such as http://onos:8181")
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
