package faults

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/southbound/packet"
)

// dualStackSite has a router that routes IPv6 through another machine than its IPv4 upstream router.
type dualStackSite struct {
	linkSite
	upstream     *lab.Host
	external, vm netip.Addr // the addresses of the router and its VM
}

const upstream6, upstream6MAC = "2001:db8:f::1", "02:00:00:00:06:01"

func newDualStackSite(t *testing.T) dualStackSite {
	t.Helper()
	v := overlayVM
	outside, inside := netip.MustParsePrefix("2001:db8:f::/64"), netip.MustParsePrefix("2001:db8:1::/64")
	s := dualStackSite{
		linkSite: newLinkSite(t, 1, 0, v),
		external: model.WithIPv4(outside, testbed.External.Address(100+v.number)), vm: model.WithIPv4(inside, v.network.Address(11)),
	}
	var err error
	s.upstream, err = s.AddSegmentHost(s.Ctx, lab.SegmentExternal, lab.HostConfig{Name: "up6", MAC: upstream6MAC, Address: "172.16.0.6/24"})
	s.NoError(err)
	s.NoError(s.upstream.Batch(s.Ctx, fmt.Sprintf("addr add %s/64 dev eth0 nodad\nroute add %s via %s\n", upstream6, inside, s.external)))
	s.NoError(s.Lab.Host(v.network.ID).Batch(s.Ctx, fmt.Sprintf("addr add %s/64 dev eth0 nodad\nroute add 2000::/3 via %s\n", s.vm, inside.Addr().Next())))

	external, internal, router := testbed.External.Body(), v.network.Body(), v.routerBody()
	external["cidr6"], external["ipv6Mode"], internal["cidr6"], router["routeExternal6"] = outside, model.ModeExternal, inside, true
	s.Must(s.Ctx, http.MethodPut, server.ObjectPath("security-group", "open"),
		testbed.GroupBody("open", testbed.Object{"direction": "egress"}, testbed.Object{"direction": "ingress", "etherType": "IPv6"}))
	s.Update("network", testbed.External.ID, external)
	s.Update("network", v.network.ID, internal)
	s.Update("router", v.router, router)
	s.waitInbound()
	s.waitRepaired()
	return s
}

// waitInbound waits until the upstream router reaches the VM, starting from an empty neighbour cache.
func (s dualStackSite) waitInbound() {
	s.T.Helper()
	s.Eventually("IPv6 from the outside", func() error {
		s.NoError(s.upstream.IP(s.Ctx, "-6", "neigh", "flush", "dev", "eth0"))
		ctx, cancel := context.WithTimeout(s.Ctx, ovs.Patience(2*time.Second))
		defer cancel()
		return probe.Ping(ctx, s.upstream.NS, s.vm)
	})
}

// onSwitch runs a command on the physical switch.
func (s dualStackSite) onSwitch(command string, args ...any) string {
	s.T.Helper()
	ns, _ := s.SegmentPort(lab.Gateway, lab.SegmentExternal)
	words := strings.Fields(fmt.Sprintf(command, args...))
	out, err := ns.Command(s.Ctx, words[0], words[1:]...).CombinedOutput()
	if err != nil {
		s.T.Fatalf("%v: %v: %s", words, err, out)
	}
	return string(out)
}

// isolate keeps gateways and the IPv6 upstream router from reaching each other, or lets them.
func (s dualStackSite) isolate(state string, gateways ...string) {
	s.T.Helper()
	for _, gateway := range gateways {
		_, port := s.SegmentPort(gateway, lab.SegmentExternal)
		s.onSwitch("bridge link set dev %s isolated %s", port, state)
	}
}

func (s dualStackSite) listenerEntry(gateway string) string {
	_, port := s.SegmentPort(gateway, lab.SegmentExternal)
	return fmt.Sprintf("dev %s port %s grp %s", lab.SegmentExternal, port, packet.SolicitedNode(s.external))
}

func (s dualStackSite) waitListener(gateway string) {
	s.T.Helper()
	s.Eventually("the switch knows the group of "+gateway, func() error {
		if groups := s.onSwitch("bridge mdb show"); !strings.Contains(groups, s.listenerEntry(gateway)) {
			return errors.New(groups)
		}
		return nil
	})
	s.waitInbound()
}

func TestChangedRouterFollowsItsIPv6NextHop(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s, v := newDualStackSite(t), overlayVM
	active, standby := s.gateways(v)
	s.onSwitch("bridge link set dev %s isolated on", s.upstream.Tap)
	s.expectNoMove(v, func() {
		s.isolate("on", standby, active)
		time.Sleep(longerThanAnyReaction)
		s.isolate("off", active)
		s.waitInbound()
		s.isolate("off", standby)

		// An upstream router that ignores link-local solicitations of one gateway still serves its router.
		mac := s.externalMAC(active)
		s.NoError(s.upstream.IP(s.Ctx, "neigh", "replace", model.WithMAC(model.LinkLocal, mac).String(), "lladdr", "02:00:00:00:06:02", "dev", "eth0"))
		time.Sleep(2 * longerThanAnyReaction)
		s.waitInbound()
	})
	s.isolate("on", active)
	s.waitGateway(v, standby)
	s.waitInbound()
	s.waitOutside(v)
	s.waitFinding(active, "upstream router "+upstream6+" does not respond")
	s.expectNoMove(v, func() {
		s.isolate("off", active)
		time.Sleep(longerThanAnyReaction)
	})
}

// externalMAC returns the MAC that the IPv6 upstream router has for the router.
func (s dualStackSite) externalMAC(gateway string) model.MAC {
	s.T.Helper()
	out, err := s.upstream.Command(s.Ctx, "ip", "neigh", "show", s.external.String()).Output()
	s.NoError(err)
	_, rest, _ := strings.Cut(string(out), "lladdr ")
	text, _, _ := strings.Cut(rest, " ")
	mac, err := model.ParseMAC(text)
	if err != nil {
		s.T.Fatalf("the MAC of %s in %q: %v", gateway, out, err)
	}
	return mac
}

// The switch queries only once, so all later reports are unsolicited.
func TestChangedGatewayAndLeaderReportGroups(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s, v := newDualStackSite(t), overlayVM
	s.onSwitch("ip addr add fe80::99/64 dev %s nodad", lab.SegmentExternal)
	s.onSwitch("ip link set %s type bridge mcast_snooping 1 mcast_query_response_interval 10 mcast_startup_query_count 1 mcast_query_interval 360000", lab.SegmentExternal)
	s.onSwitch("ip link set %s type bridge mcast_querier 1", lab.SegmentExternal)
	active, standby := s.gateways(v)
	s.waitListener(active)

	s.setLink(active, lab.SegmentExternal, "down")
	s.waitGateway(v, standby)
	s.waitListener(standby)

	time.Sleep(time.Second) // for the repeated reports
	s.onSwitch("bridge mdb del %s", s.listenerEntry(standby))
	s.NoError(s.Servers[0].Kill())
	s.NoError(s.Servers[0].Start(s.Ctx))
	s.waitListener(standby)
}
