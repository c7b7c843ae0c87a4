package securitygroup_test

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"kvnet/handlers/internal/handlertest"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/model"
)

// pair is a worker with the VMs a and b in flat1, and c in the same network behind br-int.
// b has services on the ports 80 and 81.
type pair struct {
	*worker
	a, b, c *lab.Host
}

var (
	addrA = netip.MustParseAddr("192.168.10.31")
	addrB = netip.MustParseAddr("192.168.10.32")
	addrC = netip.MustParseAddr("192.168.10.33")
)

const (
	macA = "fa:16:3e:00:00:31"
	macB = "fa:16:3e:00:00:32"
)

func newPair(t *testing.T, w *worker) *pair {
	w.Put(handlertest.Port(0x32, "flat1", addrB.String(), "c1"))
	p := &pair{
		worker: w,
		a:      w.plug("br-int", lab.HostConfig{Name: "a", MAC: macA, Address: addrA.String() + "/24"}),
		b:      w.plug("br-int", lab.HostConfig{Name: "b", MAC: macB, Address: addrB.String() + "/24"}),
		c:      w.plug("br-flt", lab.HostConfig{Name: "c", MAC: "fa:16:3e:00:00:33", Address: addrC.String() + "/24"}),
	}
	for _, port := range []uint16{80, 81} {
		s, err := probe.ServeTCP(p.b.NS, netip.AddrPortFrom(addrB, port))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
	}
	return p
}

// reaches checks whether a host gets an answer from b.
func (w *pair) reaches(step string, from *lab.Host, port uint16, want bool) {
	w.T.Helper()
	limit := ovs.Patience(20 * time.Second)
	if !want {
		limit = 2 * time.Second // a second SYN leaves after 1 s
	}
	ctx, cancel := context.WithTimeout(w.T.Context(), limit)
	defer cancel()
	_, err := probe.AskTCP(ctx, from.NS, 0, netip.AddrPortFrom(addrB, port))
	if (err == nil) != want {
		rules, _ := w.node.Ofctl(context.WithoutCancel(ctx), nil, "dump-flows", "br-int")
		w.T.Errorf("%s: from %s to port %d: %v, want an answer: %t\n%s", step, from.Name, port, err, want, rules)
	}
}

func tcp(port int32) model.SecurityGroupRule {
	return model.SecurityGroupRule{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: &port, PortRangeMax: &port}
}

func TestPacketsPassAsTheGroupsSay(t *testing.T) {
	t.Parallel()
	onBothKindsOfBridge(t, packetsPass)
}

func packetsPass(t *testing.T, w1 *worker) {
	w := newPair(t, w1)
	w.install()
	w.reaches("SG-1: no group", w.a, 80, false)
	w.reaches("PHY-1: no group", w.c, 80, false)

	w.Put(group("web", tcp(80)), group("out", model.SecurityGroupRule{Direction: "egress"}))
	join(w.Lab, macB, "web")
	w.install()
	w.reaches("SG-2: the client may not send", w.a, 80, false)
	w.reaches("PHY-1: an allowed port", w.c, 80, true)
	w.reaches("PHY-1: another port", w.c, 81, false)
	join(w.Lab, macA, "out")
	w.install()
	w.reaches("SG-2: an allowed port", w.a, 80, true)
	w.reaches("SG-2: another port", w.a, 81, false)

	prefix := tcp(80)
	prefix.RemoteIPPrefix = netip.PrefixFrom(addrC, 32)
	w.Put(group("web", prefix))
	w.install()
	w.reaches("SG-3: inside of the prefix", w.c, 80, true)
	w.reaches("SG-3: outside of it", w.a, 80, false)

	remote := tcp(80)
	remote.RemoteGroupID = new("out")
	w.Put(group("web", remote))
	w.install()
	w.reaches("SG-5: a member", w.a, 80, true)
	w.reaches("SG-5: not a member", w.c, 80, false)
}

func TestARemovedRuleEndsTheConnectionsThatItAloneAllowed(t *testing.T) {
	t.Parallel()
	onBothKindsOfBridge(t, removedRuleEndsConnections)
}

func removedRuleEndsConnections(t *testing.T, w1 *worker) {
	w := newPair(t, w1)
	w.Put(group("web", tcp(80), tcp(81)), group("out", model.SecurityGroupRule{Direction: "egress"}))
	join(w.Lab, macB, "web")
	join(w.Lab, macA, "out")
	w.install()
	ctx, cancel := context.WithTimeout(t.Context(), ovs.Patience(20*time.Second))
	defer cancel()
	var open [2]*probe.Connection
	for i, port := range []uint16{80, 81} {
		c, err := probe.OpenTCP(ctx, w.a.NS, netip.AddrPortFrom(addrB, port))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		open[i] = c
	}
	w.Put(group("web", tcp(81)))
	w.install()
	if err := open[1].Echo("still allowed", 20*time.Second); err != nil {
		t.Errorf("SG-6: the connection that is still allowed: %v", err)
	}
	if err := open[0].Echo("not any more", 2*time.Second); err == nil {
		t.Error("the connection that no rule allows goes on")
	}
	w.Put(group("web", tcp(80), tcp(81)))
	w.install()
	w.reaches("allowed again", w.a, 80, true)
}

func TestADenyHoldsWithoutPortSecurity(t *testing.T) {
	t.Parallel()
	w := newPair(t, startWorker(t, false))
	w.Put(group("open", model.SecurityGroupRule{Direction: "ingress"}, model.SecurityGroupRule{Direction: "egress"}))
	join(w.Lab, macA, "open")
	join(w.Lab, macB, "open")
	w.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn}, &model.FirewallPolicy{
		Name: "web", Action: model.FirewallDeny,
		Rules: []model.FirewallRule{{Direction: "ingress", Protocol: "TCP", PortRangeMin: new(int32(80))}},
	})
	w.install()
	w.reaches("another port", w.a, 81, true)
	w.reaches("the denied port", w.a, 80, false)

	b := *w.DB.Snapshot().PortByKey(macB)
	b.FirewallPolicies = []string{"missing"}
	w.Put(&b)
	w.install()
	w.reaches("while a policy is missing", w.a, 81, false)
}
