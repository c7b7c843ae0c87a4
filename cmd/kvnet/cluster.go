package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/recovery"
	"kvnet/cmd/internal/usage"
	"kvnet/northbound/cli"
)

func clusterCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Manage the servers: members, backup and recovery"}
	cmd.AddCommand(raiseEpochCommand(), membersCommand(), removeCommand(), backupCommand(), recovery.RestoreCommand(), recovery.RecoverCommand())
	return cmd
}

func raiseEpochCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "raise-epoch",
		Short: "Let this cluster lead switches that remember a newer leader",
		Long: `A switch remembers the highest generation of a leader until ovs-vswitchd is
started again, and refuses older ones. After a store was lost and made again, its
generations may be older than what switches remember. This raises the epoch above
the present time, so that the switches accept the leader again. Do it only when no
other kvnet cluster is to control these switches. The leader has to be asked.`,
		Args: usage.Arguments(),
	}).runs(func(ctx context.Context, s cli.Session, _ []string) error { return s.RaiseEpoch(ctx) })
}

func membersCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "members",
		Short: "List the servers of the cluster",
		Args:  usage.Arguments(),
	}).runs(func(ctx context.Context, s cli.Session, _ []string) error { return s.Members(ctx) })
}

func removeCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a server from the cluster permanently",
		Long: `The cluster counts a server that has failed or was stopped among its members until
it comes back or is removed. A removed server ends; its data directory has to be
emptied before it can join again. A removal that would cost the quorum is refused.
A server that lost its data and joins again under its name needs no removal.`,
		Args: usage.Arguments("NAME"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error { return s.RemoveMember(ctx, args[0]) })
}

func backupCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the store to a file",
		Long: `The file contains every write that was acknowledged before the call, secrets among
them; only its owner can read it. A file that exists is not overwritten. For - it goes
to the standard output.`,
		Args: usage.Arguments("FILE"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error { return s.Backup(ctx, args[0]) })
}
