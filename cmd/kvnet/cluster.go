package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/recovery"
	"kvnet/cmd/internal/usage"
)

func clusterCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Manage the servers: members, backup and recovery"}
	cmd.AddCommand(raiseEpochCommand(), membersCommand(), removeCommand(), backupCommand(), recovery.RestoreCommand(), recovery.RecoverCommand(),
		markRestoredCommand())
	return cmd
}

func raiseEpochCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "raise-epoch",
		Short: "Make switches accept this cluster's leader after a loss of data",
		Long: `Make switches accept this cluster's leader after its store was recreated or rolled back.

A switch remembers the highest OpenFlow generation id until ovs-vswitchd restarts, and rejects
leaders with a lower one. This command raises the cluster's epoch, and with it the generation id.
Run it only if no other kvnet cluster should control these switches.`,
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
		Long: `Remove a server from the cluster permanently. A failed or stopped server remains a member
until it is removed. A removal that would lose the quorum is refused.

The removed server exits, and can rejoin only with an empty data directory. You need not
remove a server that lost its data and rejoins under the same name.`,
		Args: usage.Arguments("NAME"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error { return s.RemoveMember(ctx, args[0]) })
}

func backupCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the store to a file",
		Long: `Back up the store to FILE, or to standard output if FILE is -. An existing file is not
overwritten. The backup contains every acknowledged write, including secrets, so only its
owner can read it. Restore it with "kvnet cluster restore".`,
		Args: usage.Arguments("FILE"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error { return s.Backup(ctx, args[0]) })
}
