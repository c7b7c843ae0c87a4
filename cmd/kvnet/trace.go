package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
	"kvnet/model"
	"kvnet/northbound/api"
)

func traceCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "trace --from X --to Y [--tcp PORT | --udp PORT | --icmp]",
		Short: "Show the path of a packet, and where it is dropped",
		Long: `Follow the first packet of a connection, and its reply, through the desired rules
of all switches. Nothing is sent. -o wide shows every rule. From outside, the name of a
VM or load balancer means its floating IP. The exit code is 0 even for a dropped packet.

Of a VM's interfaces, the one nearest to the other end is traced. To choose one, name its
Port, such as vm1.app. "cluster" stands for the client of an ordinary Service.

With --live the trace uses the rules that are installed on the switches. Then it injects
a real packet on behalf of the sender, and reports how far it and its reply get.`,
		Example: `  kvnet trace --from vm1 --to 203.0.113.5 --tcp 443
  kvnet trace --from outside --to 172.16.0.150 --tcp 80 --live
  kvnet trace --from vm1 --to vm2 -6
  kvnet trace --from vm1 --to 255.255.255.255 --udp 67
  kvnet trace --from vm1 --to ff02::1:2 --udp 547`,
		Args: usage.Arguments(),
	}, cli.Table, cli.Wide, cli.JSON, cli.YAML)
	q := api.TraceQuery{Protocol: model.ProtocolICMP}
	f := c.Flags()
	f.StringVar(&q.From, "from", "", `name of a VM or pod, MAC of a port, IP address, "outside" or "cluster"`)
	f.StringVar(&q.To, "to", "", "IP address, or name of a VM, a pod, a load balancer, a floating IP or a router; loadbalancer:NAME, floating-ip:NAME and router:NAME name one kind")
	f.StringVarP(&c.namespace, "namespace", "n", "", "namespace of the names in --from and --to")
	f.Uint16Var(&q.Port, "tcp", 0, "trace a TCP packet to this `port`")
	f.Uint16Var(&q.Port, "udp", 0, "trace a UDP packet to this `port`")
	f.Bool("icmp", false, "trace a ping (the default)")
	f.Uint16Var(&q.SourcePort, "source-port", 0, "source `port` of TCP or UDP")
	ipv6 := f.BoolP("ipv6", "6", false, "trace IPv6; implied by an IPv6 address in --from or --to")
	f.BoolVar(&q.Live, "live", false, "use the installed rules, and send a real packet")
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
			return usage.Errorf("--tcp, --udp and --icmp cannot be used together")
		case model.HasPorts(q.Protocol) && q.Port == 0:
			return usage.Errorf("0 is not a port from 1 to 65535")
		case !model.HasPorts(q.Protocol) && q.SourcePort != 0:
			return usage.Errorf("--source-port needs --tcp or --udp")
		}
		if *ipv6 {
			q.Family = model.IPv6
		}
		return s.Trace(ctx, q)
	})
}
