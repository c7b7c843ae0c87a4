package check

import (
	"context"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/southbound/tap"
)

// Test packets are waited for so long. A server of DHCP may ping an address for 3 s before it offers it.
const (
	crossingWait = 3 * time.Second
	dhcpWait     = 4 * time.Second
)

const retry = "run kvnet check again"

// probeMAC returns the nth MAC of test packets.
func probeMAC(n int) model.MAC {
	return model.MAC{0x02, 0x6b, 0x77, byte(n >> 16), byte(n >> 8), byte(n)}
}

// floodedMAC returns the nth MAC that no test packet is sent from. No switch learns it, so all flood packets to it.
func floodedMAC(n int) model.MAC { return probeMAC(1<<23 | n) }

// solicitingMAC returns the nth MAC that asks for an upstream router's. No other test uses it, so none sees what that router sends to it later.
func solicitingMAC(n int) model.MAC { return probeMAC(1<<22 | n) }

// probe does the checks that send test packets.
func (c *checker) probe(ctx context.Context) {
	if c.Taps == nil {
		c.add(skipped, "test-packets", "all nodes", "tunnels, VLANs, path MTU and rogue DHCP servers are not checked, because no test packets were sent",
			"run kvnet check as an admin, without --passive")
		return
	}
	for name, check := range map[string]func(context.Context) error{"tunnel": c.tunnels, "physical": c.physical, "dhcp": c.dhcp, "address": c.addresses} {
		if err := check(ctx); err != nil {
			c.add(skipped, name, "all nodes", err.Error(), retry)
		}
	}
}

func (c *checker) run(ctx context.Context, x tap.Experiment) (tap.Seen, error) {
	if len(x.Probes) == 0 {
		return nil, nil
	}
	x.SwitchName = c.name
	return c.Taps.Run(ctx, x)
}

func allSeen(s tap.Seen) bool {
	return !slices.ContainsFunc(s, func(frames [][]byte) bool { return len(frames) == 0 })
}
