package main

import (
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvnet/cluster/node"
	"kvnet/cmd/internal/usage"
)

func externalStoreFlags(f *pflag.FlagSet, c *node.Config) {
	f.StringSliceVar(&c.StoreEndpoints, "store-endpoints", nil, "URLs of an external etcd cluster, instead of the embedded store")
	f.StringVar(&c.StoreCert, "store-cert", "", "client certificate file for the external etcd (PEM)")
	f.StringVar(&c.StoreKey, "store-key", "", "key file of --store-cert (PEM)")
	f.StringVar(&c.StoreCA, "store-ca", "", "CA file that verifies the external etcd (PEM); default: the system's CAs")
	f.StringVar(&c.StoreUser, "store-user", "", "user name for the external etcd")
	f.StringVar(&c.StorePasswordFile, "store-password-file", "", "file with one line: the password of --store-user")
}

func markRestoredCommand() *cobra.Command {
	var c node.Config
	cmd := &cobra.Command{
		Use:   "mark-restored --store-endpoints URL",
		Short: "Tell kvnet that its external etcd was restored from a snapshot",
		Long: `Tell kvnet that its external etcd was restored from a snapshot. Run it before you start the servers again.

The switches then keep their rules until Kubernetes has corrected the old objects, and they accept
the next leader. The flags are those of the servers.`,
		Args: usage.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(c.StoreEndpoints) == 0 {
				return usage.Errorf("--store-endpoints is required; for the embedded store, see kvnet cluster restore --help")
			}
			log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
			if err := c.MarkStoreRestored(cmd.Context(), log); err != nil {
				return err
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "The store is marked as restored. Start the servers.")
			return err
		},
	}
	externalStoreFlags(cmd.Flags(), &c)
	return cmd
}
