package main

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvnet/agent"
	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
	"kvnet/agentapi/pki"
	"kvnet/cluster/gossip"
	"kvnet/cmd/internal/datadir"
	"kvnet/cmd/internal/settings"
	"kvnet/cmd/internal/usage"
	"kvnet/model"
)

// agentFlags are the settings of `kvnet agent`. Like the server's, they may also come from the
// environment and from a YAML file.
type agentFlags struct {
	agent.Config
	file, logLevel string
	egressProbes   []string
	logFile        logFileFlags
}

func agentCommand() *cobra.Command {
	c := &agentFlags{}
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Prepare this host: TLS for Open vSwitch, CNI plugin, tunnel filter and conntrack limits",
		Long: `Run the node agent, as root. It sets up TLS for Open vSwitch, the CNI plugin, uplinks, the
tunnel filter and conntrack limits. It needs --server, and either --join-token-file or
--service-account-token-file.

Each flag can also be set by an environment variable, such as KVNET_LOG_LEVEL for --log-level,
or by a key in the --config file. Flags override the environment, which overrides the file.`,
		Args: usage.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.load(cmd.Flags()); err != nil {
				return err
			}
			if err := c.checkComplete(); err != nil {
				return err
			}
			log, err := newLogger(cmd.ErrOrStderr(), c.logLevel)
			if err != nil {
				return usage.Wrap(err)
			}
			c.ConnectionLog = c.logFile.writer(cmd.OutOrStdout())
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // the agent must outlive the reader of that log
			return agent.Run(cmd.Context(), c.Config, log)
		},
	}
	c.flags(cmd.Flags())
	cmd.AddCommand(agentCheckCommand(), agentTokenCommand(), agentCleanupCommand())
	return cmd
}

func ovsPathFlags(f *pflag.FlagSet, p *agent.Paths) {
	f.StringVar(&p.StateDir, "state-dir", "/var/lib/openvswitch/kvnet", "directory of the node's key and certificate; Open vSwitch must see it at the same path")
	f.StringVar(&p.OVSRunDir, "ovs-run-dir", "/var/run/openvswitch", "directory of the sockets and pid files of Open vSwitch")
}

func pathFlags(f *pflag.FlagSet, p *agent.Paths) {
	ovsPathFlags(f, p)
	f.StringVar(&p.CNIBinDir, "cni-bin-dir", "", "directory of CNI plugins, such as /opt/cni/bin; default: no plugin")
}

func (c *agentFlags) flags(f *pflag.FlagSet) {
	c.Version, c.ZoneLimit = version, conntrack.Limit{Value: 20, Percent: true}
	pathFlags(f, &c.Paths)
	f.StringVar(&c.file, "config", "", "YAML file with any of these settings")
	f.StringSliceVar(&c.Servers, "server", nil, "HOST[:PORT] of a server's --agent-listen; may be repeated, and a name may have several addresses")
	f.StringVar(&c.JoinTokenFile, "join-token-file", "", "file with the output of 'kvnet agent token'; needed only until the node has enrolled")
	f.StringVar(&c.ServiceAccountTokenFile, "service-account-token-file", "", "file with a pod-bound service account token for the audience "+agentapi.Audience)
	f.StringVar(&c.Kubeconfig, "kubeconfig", "", "kubeconfig file for reading --ca-configmap; default: the pod's service account")
	f.StringVar(&c.CAConfigMap, "ca-configmap", defaultCAConfigMap, "ConfigMap with the server CA, in the pod's namespace")
	f.Var(&c.ZoneLimit, "conntrack-zone-limit", "entries in each of kvnet's conntrack zones: a number, or a percentage of the table; 0: no limit")
	f.BoolVar(&c.TunnelFilter, "tunnel-filter", true, "drop tunnel packets that pods send to nodes")
	f.BoolVar(&c.NodeEgress, "node-egress", false, "create and masquerade the bridge "+model.NodeEgress+", if the node has it as an uplink")
	f.BoolVar(&c.OpenFirewall, "open-firewall", false, "add accept rules for the node egress to the host's firewall")
	f.StringSliceVar(&c.egressProbes, "egress-probe", nil,
		"outside IPv4 address to ping through the node egress; may be repeated, and routers leave a host on which none responds")
	f.BoolVar(&c.Capture, "capture", false, "let admins capture the packets of this node's VMs; opens --capture-port, and needs the capability NET_RAW")
	f.Uint16Var(&c.CapturePort, "capture-port", agentapi.DefaultCapturePort, "TCP port at the node's managementIp where servers request captures")
	c.logFile.flags(f)
	f.StringVar(&c.MetricsListen, "metrics-listen", "127.0.0.1:9301", "listen address for /metrics, /livez and /readyz; - disables it")
	f.StringVar(&c.logLevel, "log-level", "info", "debug, info, warn or error")
}

// load completes the flags from the environment and the file, and validates their values.
func (c *agentFlags) load(f *pflag.FlagSet) error {
	if err := settings.Load(f, &c.file); err != nil {
		return err
	}
	if err := settings.CheckEnvironment(f, os.Environ()); err != nil {
		return usage.Wrap(err)
	}
	for i, server := range c.Servers {
		host, port, err := net.SplitHostPort(server)
		if err != nil {
			host, port = strings.Trim(server, "[]"), agentapi.DefaultPort
		}
		if number, err := net.LookupPort("tcp", port); err != nil || number == 0 || host == "" || strings.Contains(server, "/") {
			return usage.Errorf("--server: %q is not an address of the form HOST or HOST:PORT", server)
		}
		c.Servers[i] = net.JoinHostPort(host, port)
	}
	for _, text := range c.egressProbes {
		ip, err := netip.ParseAddr(strings.TrimSpace(text))
		if err != nil || !ip.Is4() || !ip.IsGlobalUnicast() {
			return usage.Errorf("--egress-probe: %q is not the IPv4 address of an outside host", text)
		}
		c.EgressProbes = append(c.EgressProbes, ip)
	}
	if c.CapturePort == 0 {
		return usage.Errorf("--capture-port: 0 is not a port from 1 to 65535")
	}
	if _, _, err := net.SplitHostPort(c.MetricsListen); err != nil && c.MetricsListen != "-" {
		return usage.Errorf("--metrics-listen: %q is not an address of the form HOST:PORT: %s", c.MetricsListen, listenHint("metrics-listen", c.MetricsListen))
	}
	return nil
}

// checkComplete returns an error unless an agent can run with the flags.
func (c *agentFlags) checkComplete() error {
	switch {
	case len(c.Servers) == 0:
		return usage.Errorf("--server is required; see kvnet agent --help")
	case (c.JoinTokenFile == "") == (c.ServiceAccountTokenFile == ""):
		return usage.Errorf("exactly one of --join-token-file and --service-account-token-file is required")
	case c.JoinTokenFile != "" && (c.Kubeconfig != "" || c.CAConfigMap != defaultCAConfigMap):
		return usage.Errorf("--kubeconfig and --ca-configmap have no effect with --join-token-file")
	case !c.NodeEgress && (c.OpenFirewall || len(c.EgressProbes) > 0):
		return usage.Errorf("--open-firewall and --egress-probe have no effect without --node-egress")
	case !c.Capture && c.CapturePort != agentapi.DefaultCapturePort:
		return usage.Errorf("--capture-port has no effect without --capture")
	case !filepath.IsAbs(c.StateDir):
		return usage.Errorf("--state-dir: %q is not an absolute path, which Open vSwitch needs", c.StateDir)
	}
	return c.logFile.check()
}

func agentCheckCommand() *cobra.Command {
	c := &agentFlags{}
	var uplinks []string
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check this host's prerequisites without changing anything",
		Long: `Check kernel, modules, Open vSwitch, ports and uplinks, as the agent does. Run it as root.
It takes the agent's settings, but needs none. The exit code is 1 if a check has failed.
Warnings and unknown results don't count.`,
		Args: usage.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.load(cmd.Flags()); err != nil {
				return err
			}
			results := agent.Check(cmd.Context(), c.Config, uplinks)
			if err := results.Print(cmd.OutOrStdout()); err != nil || len(results.Failures()) == 0 {
				return err
			}
			return usage.ErrReported
		},
	}
	c.flags(cmd.Flags())
	cmd.Flags().VisitAll(func(f *pflag.Flag) { // the others are only accepted, as in the agent's file and environment
		f.Hidden = !slices.Contains([]string{"config", "server", "state-dir", "ovs-run-dir", "tunnel-filter"}, f.Name)
	})
	cmd.Flags().StringSliceVar(&uplinks, "uplink", nil, "interface or bridge to check as an uplink, besides the node's own; may be repeated")
	return cmd
}

func agentTokenCommand() *cobra.Command {
	var keyFile string
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "token NODE --gossip-key-file FILE",
		Short: "Print a join token for one node",
		Long: `Print a join token for one node. Run it on any server's host. The agent of the node with that
hostname uses the token to get its first certificate and to verify the servers. Keep the token
secret until it expires.`,
		Args: usage.Arguments("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case keyFile == "":
				return usage.Errorf("--gossip-key-file is required; see %s --help", cmd.CommandPath())
			case ttl < time.Second:
				return usage.Errorf("--ttl: %s is less than 1s", ttl)
			case args[0] == "" || len(args[0]) > pki.MaxNodeName:
				return usage.Errorf("NODE must have 1 to %d characters", pki.MaxNodeName)
			}
			key, err := gossip.ReadKey(keyFile)
			if err != nil {
				return err
			}
			authority, err := pki.NewAuthority(key)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), authority.NewJoinToken(args[0], time.Now().Add(ttl)))
			return err
		},
	}
	cmd.Flags().StringVar(&keyFile, "gossip-key-file", os.Getenv("KVNET_GOSSIP_KEY_FILE"), "the servers' gossip key; KVNET_GOSSIP_KEY_FILE changes the default")
	cmd.Flags().DurationVar(&ttl, "ttl", time.Hour, "how long the token is valid")
	return cmd
}

func agentCleanupCommand() *cobra.Command {
	var paths agent.Paths
	var serverDataDir string
	var wait bool
	cmd := &cobra.Command{
		Use:   "cleanup",
		Short: "Remove kvnet's bridges and settings from this host",
		Long: `Remove kvnet's bridges and settings from this host. This disconnects the host's VMs.

It removes the bridges and ports, which frees the uplinks, and the agent's OVSDB listener, TLS
settings, conntrack limits, tunnel filter, CNI plugin and state. Stop the agent first.
It needs no server, and is safe to repeat.`,
		Args: usage.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := agent.Cleanup(cmd.Context(), paths, cmd.OutOrStdout()); err != nil {
				return err
			}
			if serverDataDir != "" {
				if err := datadir.Remove(serverDataDir, cmd.OutOrStdout()); err != nil {
					return fmt.Errorf("--server-data-dir: %w", err)
				}
			}
			if wait {
				<-cmd.Context().Done()
			}
			return nil
		},
	}
	pathFlags(cmd.Flags(), &paths)
	cmd.Flags().StringVar(&serverDataDir, "server-data-dir", "", "also delete the store of a stopped server in this directory")
	cmd.Flags().BoolVar(&wait, "wait", false, "keep running after success until terminated, as a DaemonSet's container must")
	return cmd
}
