package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/cli"
)

func traceCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "trace --from X --to Y [--tcp PORT | --udp PORT | --icmp]",
		Short: "Show the path of a packet, and where it is dropped",
		Long: `Follow the first packet of a connection, and its answer, through the rules that kvnet
wants on all switches. Nothing is sent. -o wide shows every rule.

With --live the trace uses the rules that the switches really hold. Then it sends a real
packet in the name of the sender, and says how far that and its answer come.`,
		Example: `  kvnet trace --from vm1 --to 203.0.113.5 --tcp 443
  kvnet trace --from outside --to 172.16.0.150 --tcp 80 --live
  kvnet trace --from vm1 --to 255.255.255.255 --udp 67`,
		Args: usage.Arguments(),
	}, cli.Table, cli.Wide, cli.JSON, cli.YAML)
	q := api.TraceQuery{Protocol: model.ProtocolICMP}
	f := c.Flags()
	f.StringVar(&q.From, "from", "", `name of a VM, MAC of a port, IPv4 address, or "outside"`)
	f.StringVar(&q.To, "to", "", "IPv4 address, or name of a VM, a load balancer or a floating IP")
	f.Uint16Var(&q.Port, "tcp", 0, "a TCP packet to this `port`")
	f.Uint16Var(&q.Port, "udp", 0, "a UDP packet to this `port`")
	f.Bool("icmp", false, "a ping; this is the default")
	f.Uint16Var(&q.SourcePort, "source-port", 0, "source `port` of TCP or UDP")
	f.BoolVar(&q.Live, "live", false, "use the real switches and a real packet")
	c.completes("from", c.namesOf("ports"))
	c.completes("to", c.namesOf("ports", "loadbalancers", "floating-ips"))
	return c.runs(func(ctx context.Context, s cli.Session, _ []string) error {
		given := 0
		for flag, protocol := range map[string]string{"tcp": model.ProtocolTCP, "udp": model.ProtocolUDP, "icmp": model.ProtocolICMP} {
			if f.Changed(flag) {
				given, q.Protocol = given+1, protocol
			}
		}
		switch {
		case q.From == "" || q.To == "":
			return usage.Arguments("--from", "--to")(c.Command, nil)
		case given > 1:
			return usage.Errorf("--tcp, --udp and --icmp exclude each other")
		case model.HasPorts(q.Protocol) && q.Port == 0:
			return usage.Errorf("0 is not a port from 1 to 65535")
		case !model.HasPorts(q.Protocol) && q.SourcePort != 0:
			return usage.Errorf("--source-port needs --tcp or --udp")
		}
		return s.Trace(ctx, q)
	})
}
