package ovs

import (
	"context"
	"regexp"
	"strings"

	"kvnet/model/ovsbugs"
)

// Megaflows are the IPv4 flows that a datapath has cached, as dpctl/dump-flows prints them.
type Megaflows []string

// Megaflows returns the IPv4 flows that the datapath has cached, except those of its own BFD sessions.
func (i *Instance) Megaflows(ctx context.Context) (flows Megaflows, err error) {
	out, err := i.control().Call(ctx, "dpctl/dump-flows", "--names")
	for line := range strings.Lines(out) {
		if strings.Contains(line, "eth_type(0x0800)") && !strings.Contains(line, "slow_path(bfd)") {
			flows = append(flows, strings.TrimSpace(line))
		}
	}
	return flows, err
}

// PurgeMegaflows empties the datapath's cache.
func (i *Instance) PurgeMegaflows(ctx context.Context) error {
	command := "revalidator/purge"
	if InKernel() {
		// There a purge can meet an upcall in another thread, which aborts Open vSwitch 4.0. Megaflows are enabled
		// already, but this command empties the cache too, and stops those threads meanwhile.
		command = "upcall/enable-megaflows"
	}
	_, err := i.control().Call(ctx, command)
	return err
}

// PurgeIfMegaflowsGoStale purges the cache of a userspace datapath before Open vSwitch 3.1.3.
func (i *Instance) PurgeIfMegaflowsGoStale(ctx context.Context) error {
	out, err := i.control().Call(ctx, "version")
	if err != nil {
		return err
	}
	if InKernel() || !ovsbugs.StaleMegaflows(strings.TrimPrefix(out, "ovs-vswitchd (Open vSwitch) "), "netdev") {
		return nil
	}
	return i.PurgeMegaflows(ctx)
}

// String returns one flow on each line.
func (m Megaflows) String() string { return strings.Join(m, "\n") }

var (
	recircMatch  = regexp.MustCompile(`\brecirc_id\((\w+)\)`)
	recircAction = regexp.MustCompile(`\brecirc\((\w+)\)`)
	ctAction     = regexp.MustCompile(`\bct\b`)
)

// Recirculations returns the largest number of times that a copy of a packet re-enters the datapath.
// Removing a tunnel header counts, as it does in the userspace datapath. So does the recirculation at
// which the datapath drops a packet, but none after it.
func (m Megaflows) Recirculations() int {
	return m.costliestPath(1, func(match, _ string) int {
		if strings.Contains(match, "recirc_id(0)") && strings.Contains(match, "tunnel(") {
			return 1
		}
		return 0
	})
}

// ConntrackCalls returns the largest number of ct actions in the flows that a copy of a packet passes.
func (m Megaflows) ConntrackCalls() int {
	return m.costliestPath(0, func(_, actions string) int { return len(ctAction.FindAllString(actions, -1)) })
}

// costliestPath follows packets from flow to flow, and returns the largest sum of the costs of their recirculations and flows.
func (m Megaflows) costliestPath(recirculation int, costOf func(match, actions string) int) (most int) {
	passes := map[string][]string{} // by recirculation id
	for _, flow := range m {
		if id := recircMatch.FindStringSubmatch(flow); id != nil {
			passes[id[1]] = append(passes[id[1]], flow)
		}
	}
	var from func(flow string) int
	onPath := map[string]bool{}
	from = func(flow string) int {
		match, actions, _ := strings.Cut(flow, "actions:")
		rest := 0
		for _, id := range recircAction.FindAllStringSubmatch(actions, -1) {
			if onPath[id[1]] {
				continue
			}
			rest = max(rest, recirculation)
			onPath[id[1]] = true
			for _, next := range passes[id[1]] {
				rest = max(rest, recirculation+from(next))
			}
			onPath[id[1]] = false
		}
		return costOf(match, actions) + rest
	}
	for _, flow := range passes["0"] {
		most = max(most, from(flow))
	}
	return most
}
