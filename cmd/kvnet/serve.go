package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvnet/cluster/leader"
	"kvnet/cmd/internal/usage"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/server"
)

func serverCommand() *cobra.Command {
	c := &serverFlags{}
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run a kvnet server",
		Long: `Run a kvnet server. It stores the objects, serves the REST API and the status page, and
programs the switches while it is the leader.

Each flag can also be set by an environment variable, such as KVNET_LOG_LEVEL for --log-level,
or by a key in the --config file. Flags override the environment, which overrides the file.`,
		Args: usage.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.load(cmd); err != nil {
				return err
			}
			c.RecentLog = &server.LogTail{}
			log, err := newLogger(io.MultiWriter(c.RecentLog, cmd.ErrOrStderr()), c.logLevel)
			if err != nil {
				return usage.Wrap(err)
			}
			if c.dataDirHere {
				log.Warn("using the data in the working directory; set --data-dir so that the server finds it from any directory", "data", c.DataDir)
			}
			if first := leader.FirstZone(c.SNATZoneBase); first <= c.SNATZoneBase {
				log.Warn("--snat-zone-base leaves no zone in the SNAT range; existing routers keep their zones, new routers get lower ones",
					"base", c.SNATZoneBase, "first", first, "last", model.ZoneSNATMax)
			}
			for _, f := range c.CheckSettings() {
				log.Warn("a setting may not do what is meant", "found", f.Found, "remedy", f.Cure)
			}
			limitMemory(memlimit.FromCgroup, log)
			paceCollector()
			c.Shown = settingsOf(cmd.Flags())
			warnOfOpenKey(c.GossipKeyFile, log)
			return server.Run(cmd.Context(), &c.Config, log)
		},
	}
	c.flags(cmd.Flags())
	return cmd
}

func newLogger(w io.Writer, level string) (*slog.Logger, error) {
	var l slog.Level
	if strings.EqualFold(level, "warning") { // as syslog and Kubernetes call it
		level = "warn"
	}
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("--log-level: %q is not one of debug, info, warn, error", level)
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: l})), nil
}

// warnOfOpenKey warns of a key that other accounts of the machine can read. Whoever
// has it can write everything that is stored.
func warnOfOpenKey(file string, log *slog.Logger) {
	if file == "" {
		return
	}
	if st, err := os.Stat(file); err == nil && st.Mode().Perm()&0o077 != 0 {
		log.Warn("other users can read the gossip key; run chmod 600 on it", "file", file, "mode", st.Mode().Perm())
	}
}

func settingsOf(f *pflag.FlagSet) (out []api.Detail) {
	f.VisitAll(func(fl *pflag.Flag) {
		if fl.Name != "help" {
			out = append(out, api.Detail{Name: fl.Name, Value: fl.Value.String()})
		}
	})
	return out
}
