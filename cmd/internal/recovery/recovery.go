// Package recovery has the commands that build a new cluster from a backup or from a surviving server's data.
package recovery

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"kvnet/cluster/store"
	"kvnet/cmd/internal/usage"
)

// offline are the settings of commands that work on a data directory while no
// server uses it.
type offline struct{ dataDir, name string }

func (o *offline) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.dataDir, "data-dir", "", "directory of the store; no server may be using it")
	cmd.Flags().StringVar(&o.name, "name", "", "name of the server; default: the name stored in the data, else the hostname")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if o.dataDir == "" {
			return usage.Errorf("--data-dir is required; see %s --help", cmd.CommandPath())
		}
		return run(cmd, args)
	}
}

// server is the name of the server that the directory is for.
func (o *offline) server() string {
	if o.name != "" {
		return o.name
	}
	if id, err := store.ReadIdentity(o.dataDir); err == nil && id.Name != "" {
		return id.Name
	}
	host, _ := os.Hostname()
	return host
}

func quiet() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// RestoreCommand returns `kvnet cluster restore`.
func RestoreCommand() *cobra.Command {
	var o offline
	cmd := &cobra.Command{
		Use:   "restore FILE --data-dir DIR",
		Short: "Create the store of a new cluster from a backup",
		Long: `Create the store of a new one-server cluster from a file written by "kvnet cluster backup".

The cluster gets a new id, so that servers of the old cluster cannot join it, and a higher
epoch, so that switches accept it. Then start a server with this --data-dir, and add the
others with --join and empty data directories.

If this is not the first restore since the backup was made, the switches may know a still
higher epoch. So also run "kvnet adopt --yes".`,
		Args: usage.Arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := os.Open(args[0])
			if err != nil {
				return fmt.Errorf("restore: %w", err)
			}
			defer func() { _ = f.Close() }()
			r, err := store.Restore(cmd.Context(), f, store.RestoreConfig{Dir: o.dataDir, Name: o.server(), Logger: quiet()})
			if err != nil {
				return fmt.Errorf("restore %s: %w", args[0], err)
			}
			return printRestored(cmd.OutOrStdout(), r)
		},
	}
	o.flags(cmd)
	return cmd
}

// RecoverCommand returns `kvnet cluster recover`.
func RecoverCommand() *cobra.Command {
	var o offline
	var force bool
	cmd := &cobra.Command{
		Use:   "recover --force-new --data-dir DIR",
		Short: "Start a one-server cluster from a surviving server's data",
		Long: `Create a one-server cluster from a surviving server's data. This is the last resort when a
majority of the servers is permanently lost.

Writes that had not reached this server are lost, so choose the server with the least lag.
The other servers can rejoin only with empty data directories. The old data is kept in the
directory as etcd.replaced-*.`,
		Args: usage.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !force {
				return usage.Errorf("this discards the other servers' data; confirm with --force-new")
			}
			r, err := store.Recover(cmd.Context(), store.Config{Dir: o.dataDir, Name: o.server(), Logger: quiet()})
			if err != nil {
				return fmt.Errorf("recover: %w", err)
			}
			return printRestored(cmd.OutOrStdout(), r)
		},
	}
	o.flags(cmd)
	cmd.Flags().BoolVar(&force, "force-new", false, "confirm that the other servers' data is discarded")
	return cmd
}

// printRestored reports the result of a restore.
func printRestored(out io.Writer, r store.Restored) error {
	_, err := fmt.Fprintf(out, "Created cluster %s with epoch %d, from the data of cluster %s at revision %d (%s). Start the server with this --data-dir.\n",
		r.ClusterID, r.Epoch, r.Backup.ClusterID, r.Backup.Revision, r.Backup.Time.Format(time.RFC3339))
	return err
}
