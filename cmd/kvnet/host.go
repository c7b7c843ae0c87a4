package main

import (
	"github.com/spf13/cobra"

	"kvnet/agent/rollback"
	"kvnet/cmd/internal/usage"
)

func hostCommand() *cobra.Command {
	var runDir string
	cmd := &cobra.Command{Use: "host", Short: "Save and restore this host's bridges, for a rollback to ONOS"}
	cmd.AddCommand(&cobra.Command{
		Use:   "save FILE",
		Short: "Save the bridges that ONOS controls on this host",
		Long: `Save the protocols, controllers, groups and rules of every bridge that has a controller to a
new file. Run it as root on each host, while ONOS still controls it. It fails if a bridge would
lose its rules when ONOS stops. See docs/tasks/moving-from-onos.md.`,
		Args: usage.Arguments("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			return rollback.Save(c.Context(), runDir, args[0], c.OutOrStdout())
		},
	}, &cobra.Command{
		Use:   "restore FILE",
		Short: "Roll this host back to ONOS",
		Long: `Roll this host back to ONOS: remove kvnet's rules, ports, bridges and OVSDB keys, and restore
the file from "kvnet host save". Stop all kvnet servers, then run it as root on each host.
It changes nothing if the file does not match the host or kvnet is still connected, and is
safe to repeat.`,
		Args: usage.Arguments("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			return rollback.Restore(c.Context(), runDir, args[0], c.OutOrStdout())
		},
	})
	for _, c := range cmd.Commands() {
		c.Flags().StringVar(&runDir, "ovs-run-dir", "/var/run/openvswitch", "directory of the sockets of Open vSwitch")
	}
	return cmd
}
