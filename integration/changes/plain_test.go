package changes

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// plainNetwork has two guests, which use other MACs than their ports'. Those and their addresses are equal in all tenants.
type plainNetwork struct {
	id      string
	segment int
	// open is false while the second guest is quarantined.
	open   bool
	guests [2]plainGuest
	// bystander has no machine or worker before its first start.
	bystander plainGuest
}

type plainGuest struct {
	*lab.Mobile
	name, portMAC, worker string
}

var plainAddresses = [2]netip.Addr{netip.MustParseAddr("10.1.1.11"), netip.MustParseAddr("10.1.1.12")}

func newPlainNetwork(t *tenant) *plainNetwork {
	n := &plainNetwork{id: t.name + "-plain", segment: 900 + t.number, open: true}
	for i := range n.guests {
		n.guests[i] = plainGuest{name: fmt.Sprint(t.name, "-pl", i), portMAC: fmt.Sprintf("02:00:00:%02x:09:%02x", t.number, i), worker: workers[i]}
	}
	n.bystander = plainGuest{name: t.name + "-pl2", portMAC: fmt.Sprintf("02:00:00:%02x:09:02", t.number)}
	return n
}

// addObjects includes two policies, which decide before all drawn ones.
func (n *plainNetwork) addObjects(add func(kind, key string, body object)) {
	body := testbed.PlainBody(n.id, n.segment)
	body["mtu"] = testbed.TunnelMTU // it must also fit into IPv6 tunnels
	add("network", n.id, body)
	add("port", n.bystander.portMAC, testbed.PlainPortBody(n.bystander.name, n.id, n.bystander.portMAC))
	for i, g := range n.guests {
		add("port", g.portMAC, testbed.PlainPortBody(g.name, n.id, g.portMAC))
		action := "Pass"
		if i == 1 && !n.open {
			action = "Deny"
		}
		add("firewall-policy", g.name, object{"name": g.name, "priority": 0, "action": action, "ports": []string{g.portMAC}, "rules": []object{{"direction": "egress"}}})
	}
}

func (s *site) startPlainGuests(n *plainNetwork) {
	for i := range n.guests {
		g := &n.guests[i]
		var err error
		g.Mobile, err = s.AddMobile(s.ctx, lab.HostConfig{Name: g.name, MAC: g.portMAC, Address: plainAddresses[i].String() + "/24"})
		s.must(err)
		s.must(g.IP(s.ctx, "link", "set", "eth0", "address", fmt.Sprint("52:54:00:00:00:0", i)))
		s.plugPlain(g)
	}
}

func (s *site) plugPlain(g *plainGuest) {
	_, err := g.Plug(s.ctx, s.Node(g.worker), lab.BrInt)
	s.must(err)
	s.must(g.Run(s.ctx, s.Node(g.worker)))
}

func (s *site) migratePlain(t *tenant) string {
	g := &t.plain.guests[s.random.IntN(2)]
	source := g.worker
	g.worker = pickOther(s, s.Workers, source)
	s.plugPlain(g)
	s.must(g.Unplug(s.ctx, s.Node(source)))
	return fmt.Sprintf("%s migrates to %s", g.name, g.worker)
}

func (s *site) changePlainSegment(t *tenant) string {
	t.plain.segment = pickOther(s, []int{901, 902, 903}, s.tenants[0].plain.segment, s.tenants[1].plain.segment)
	return fmt.Sprintf("%s has the segment %d", t.plain.id, t.plain.segment)
}

func (s *site) changePlainQuarantine(t *tenant) string {
	return s.flip(&t.plain.open, t.plain.id+" has no quarantine")
}

func (s *site) checkPlainNetworks(patience time.Duration) error {
	for _, t := range s.tenants {
		ctx, cancel := context.WithTimeout(s.ctx, patience)
		responds := probe.Ping(ctx, t.plain.guests[0].NS, plainAddresses[1]) == nil
		cancel()
		if responds != t.plain.open {
			return fmt.Errorf("%s responds: %t, want %t", t.plain.guests[1].name, responds, t.plain.open)
		}
	}
	return nil
}
