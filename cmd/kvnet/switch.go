package main

import (
	"github.com/spf13/cobra"

	"kvnet/agent"
	"kvnet/agent/localswitch"
	"kvnet/cmd/internal/usage"
)

func switchCommand() *cobra.Command {
	var paths agent.Paths
	cmd := &cobra.Command{
		Use:   "switch",
		Short: "Run Open vSwitch on a host that has none, as the chart does",
		Long: `Run ovsdb-server and ovs-vswitchd from PATH, as root. When it is stopped it saves the rules of
all bridges, and its next start restores them, so a restart needs no server. It replaces a daemon
that has ended or hangs, and a damaged database. On a host that has another Open vSwitch it
only waits.`,
		Args: usage.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			log, err := newLogger(cmd.ErrOrStderr(), "info")
			if err != nil {
				return err
			}
			config := localswitch.Config{RunDir: paths.OVSRunDir, StateDir: paths.StateDir, Output: cmd.ErrOrStderr(), Version: version}
			return localswitch.Run(cmd.Context(), config, log)
		},
	}
	ovsPathFlags(cmd.Flags(), &paths)
	return cmd
}
