package main

import (
	"github.com/spf13/cobra"

	"kvnet/cmd/internal/rollback"
	"kvnet/cmd/internal/usage"
)

func hostCommand() *cobra.Command {
	var runDir string
	cmd := &cobra.Command{Use: "host", Short: "Save and restore this host's bridges, for a rollback to ONOS"}
	cmd.AddCommand(&cobra.Command{
		Use:   "save FILE",
		Short: "Save the bridges that ONOS controls on this host",
		Long: `Run it as root on each host, while ONOS still controls it. It writes the protocols,
controllers, groups and rules of every bridge that has a controller to a new file, and fails
if a bridge would lose its rules when ONOS stops. See docs/moving-from-onos.md.`,
		Args: usage.Arguments("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			return rollback.Save(c.Context(), runDir, args[0], c.OutOrStdout())
		},
	}, &cobra.Command{
		Use:   "restore FILE",
		Short: "Give this host back to ONOS",
		Long: `Stop all kvnet servers, and run it as root on each host. It removes kvnet's rules, ports,
bridges and marks, and restores what "kvnet host save" has saved. It changes nothing if the
file does not fit the host or kvnet is still connected, and may be repeated.`,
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
