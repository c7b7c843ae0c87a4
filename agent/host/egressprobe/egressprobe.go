// Package egressprobe finds out whether a host forwards the node egress to the outside.
//
// A TCP SYN enters the bridge as a router's would, and kvnet's table counts and drops it after the host's firewall. So a host without
// routers is tested too, and no tenant can cause a fault. Only an ARP request for the next hop leaves the host, and pings of the
// addresses that the administrator has named.
package egressprobe

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/filter"
	"kvnet/agent/host/firewall"
	"kvnet/internal/pause"
	"kvnet/model"
)

const (
	// Timeout bounds the wait for each response.
	Timeout = 300 * time.Millisecond
	// responseFaultHold is how long dropped responses count. When the routers have left, no more arrive.
	responseFaultHold = time.Minute
)

// anyOutside stands for all addresses behind the default route. It is reserved for documentation (RFC 5737).
var anyOutside = netip.MustParseAddr("203.0.113.254")

// Prober tests one installed table.
type Prober struct {
	Egress filter.Egress
	// Targets respond to pings. One of them is enough.
	Targets []netip.Addr

	// The counters at the last check.
	received, passed, pings uint64
	responseDropped         time.Time
	sequence                uint16
}

// Check returns the host's fault, which is zero if it has none. An error says nothing about the host.
func (p *Prober) Check(ctx context.Context) (model.EgressFault, error) {
	targets := p.Targets
	if len(targets) == 0 {
		targets = []netip.Addr{anyOutside}
	}
	var (
		fault model.EgressFault
		err   error
	)
	for _, target := range targets {
		if fault, err = p.checkPath(ctx, target); err != nil || fault.IsZero() {
			break
		}
	}
	if err != nil || !fault.IsZero() {
		return fault, err
	}
	fault, err = p.checkTargets(ctx)
	if p.dropsResponses(ctx) {
		return firewallFault("the host's firewall drops the responses to VMs"), nil
	}
	return fault, err
}

// checkPath follows a packet through the host to its next hop.
func (p *Prober) checkPath(ctx context.Context, to netip.Addr) (model.EgressFault, error) {
	if fault := forwardingFault(model.NodeEgress); !fault.IsZero() {
		return fault, nil
	}
	// The kernel has an error for each type of route that does not forward.
	routes, _ := netlink.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{Iif: model.NodeEgress, SrcAddr: p.Egress.ProbeSource().AsSlice()})
	if len(routes) == 0 || routes[0].Type != unix.RTN_UNICAST {
		if to != anyOutside {
			return model.EgressFault{Cause: "the host has no route that forwards to " + to.String(), Remedy: "add one, or correct the agent's --egress-probe"}, nil
		}
		return model.EgressFault{
			Cause: "the host has no IPv4 default route",
			Remedy: "add one, or set its interface up; if the site has none, name an address that VMs need in the agent's --egress-probe; " +
				"if it has only IPv6, give the router an external network on the LAN, and routeExternal6",
		}, nil
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return model.EgressFault{}, fmt.Errorf("read the interface towards %s: %w", to, err)
	}
	nic := link.Attrs()
	if nic.RawFlags&unix.IFF_LOWER_UP == 0 {
		return model.EgressFault{Cause: "the host's interface " + nic.Name + " has no carrier", Remedy: "check its cable and its port on the physical switch"}, nil
	}
	if fault := forwardingFault(nic.Name); !fault.IsZero() {
		return fault, nil
	}

	before := filter.ProbesPassed.Read()
	if err := sendSYN(ctx, p.Egress.ProbeSource(), to); err != nil {
		return model.EgressFault{}, err
	}
	if !changes(ctx, filter.ProbesPassed, before) {
		return firewallFault("the host's firewall drops the packets of VMs"), nil
	}
	return nextHopFault(ctx, nic, routes[0].Gw)
}

func forwardingFault(name string) model.EgressFault {
	off := func(name string) bool {
		setting, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/forwarding") // a probe shows the effect anyway
		return strings.TrimSpace(string(setting)) == "0"
	}
	switch {
	case !off(name):
		return model.EgressFault{}
	case off("all"):
		return model.EgressFault{Cause: "the host does not forward IPv4", Remedy: "set net.ipv4.ip_forward=1 in /etc/sysctl.d, and run: sysctl --system"}
	}
	return model.EgressFault{Cause: "the host does not forward IPv4 from " + name, Remedy: "sysctl -w net/ipv4/conf/" + name + "/forwarding=1"}
}

func firewallFault(cause string) model.EgressFault {
	remedy := firewall.AllowEgress()
	if remedy == "" {
		remedy = "find the rule with `nft list ruleset`, and accept forwarded packets from and to " + model.NodeEgress + " before it"
	} else {
		remedy += " # rules must be saved; see --open-firewall in docs/reference/node-egress.md#beside-a-firewall"
	}
	return model.EgressFault{Cause: cause, Remedy: remedy}
}

func nextHopFault(ctx context.Context, nic *netlink.LinkAttrs, gateway net.IP) (model.EgressFault, error) {
	if gateway.To4() == nil || nic.EncapType != "ether" || nic.RawFlags&unix.IFF_NOARP != 0 {
		return model.EgressFault{}, nil
	}
	if responds, err := respondsToARP(ctx, nic, gateway.To4()); responds || err != nil {
		return model.EgressFault{}, err
	}
	return model.EgressFault{
		Cause:  fmt.Sprintf("the host's next hop %s does not respond to ARP on %s", gateway, nic.Name),
		Remedy: "check that router, and the VLAN of the host's port on the physical switch",
	}, nil
}

// checkTargets also accepts a late response to an earlier ping, so a distant target is no fault.
func (p *Prober) checkTargets(ctx context.Context) (model.EgressFault, error) {
	var names []string
	p.sequence++
	for _, target := range p.Targets {
		if err := sendPing(ctx, p.Egress.ProbeSource(), target, p.sequence); err != nil {
			return model.EgressFault{}, err
		}
		names = append(names, target.String())
	}
	if len(names) == 0 || changes(ctx, filter.PingResponses, p.pings) {
		p.pings = filter.PingResponses.Read()
		return model.EgressFault{}, nil
	}
	return model.EgressFault{
		Cause:  "the host gets no response to pings of " + strings.Join(names, " and "),
		Remedy: "check the routers and firewalls beyond the host, or correct the agent's --egress-probe",
	}, nil
}

// dropsResponses reports whether the firewall has lately dropped all responses. No probe can enter by the host's NIC, so it counts real ones.
func (p *Prober) dropsResponses(ctx context.Context) bool {
	received := filter.ResponsesReceived.Read()
	if received > p.received && !changes(ctx, filter.ResponsesPassed, p.passed) {
		p.responseDropped = time.Now()
	}
	// In this order, a packet that is between the two counters now is not taken for a dropped one later.
	passed := filter.ResponsesPassed.Read()
	p.received = filter.ResponsesReceived.Read()
	if passed != p.passed {
		p.responseDropped = time.Time{}
	}
	p.passed = passed
	return time.Since(p.responseDropped) < responseFaultHold
}

// changes waits until a counter has another value.
func changes(ctx context.Context, c filter.Counter, from uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	for ctx.Err() == nil {
		if c.Read() != from {
			return true
		}
		pause.For(ctx, Timeout/10)
	}
	return c.Read() != from
}
