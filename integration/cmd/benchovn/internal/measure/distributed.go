package measure

import (
	"context"
	"fmt"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
	"kvnet/integration/lab"
)

// distributedPart compares a distributed floating IP with one of OVN's distributed modes. The router is on another node.
func (c Config) distributedPart(ovn side, tcpGoal *report.Goal) part {
	kvnet := side{name: "kvnet", binary: c.Binary, floatingMode: backend.Distributed}
	p := path{
		name: "distributed floating IP", from: floating, to: internet, server: lab.External,
		passes: report.AtMost(2), offloadedTCP: tcpGoal,
	}
	return part{[2]side{kvnet, ovn}, 1, func(c *comparison, ctx context.Context) error {
		c.table = "Beside " + ovn.name
		for _, s := range c.sites {
			if err := s.waitWithoutTunnel(ctx, p); err != nil {
				return fmt.Errorf("%s: wait for the floating IP to be distributed: %w", s.name, err)
			}
		}
		return c.measurePath(ctx, p)
	}}
}

// waitWithoutTunnel waits until the packets of a path cross no tunnel.
func (s *site) waitWithoutTunnel(ctx context.Context, p path) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		hops, err := countHops(p)(ctx, s, 0)
		if err != nil {
			return err
		}
		if tunnels := hops[0]; tunnels == 0 {
			return s.waitIdle(ctx)
		}
	}
}
