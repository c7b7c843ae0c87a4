package agent

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

func (s *site) loseStore() {
	s.T.Helper()
	s.NoError(s.Server.Stop())
	s.NoError(os.RemoveAll(s.DataDir()))
	s.NoError(s.Server.Launch())
	s.waitFindings("its store has no nodes", 1)
}

func TestAdoptionEndsNoProtectionOfAHost(t *testing.T) {
	t.Parallel()
	u := newUnderlay(t, lab.BareConfig{Workers: 2})
	guests := []guest{u.guest(0), u.guest(1)}
	port := func(i int) testbed.Object {
		body := testbed.PortBody(fmt.Sprint(flatNetwork.ID, i), flatNetwork.ID, guests[i].mac.String(), guests[i].ip.String(), "", flatNetwork.ID)
		body["allowedAddresses"] = []string{flatNetwork.CIDR}
		return body
	}
	for i, vm := range guests {
		u.Update("port", vm.mac.String(), port(i))
	}
	u.WaitInstalled(u.Ctx)
	expectProtected := func(when string) {
		t.Helper()
		for i, vm := range guests {
			if u.reachesWire(vm.Capture, vm, ethernet(broadcastMAC, vm.mac, u.datagram(management[w1]), 0x0800)) {
				t.Fatalf("%s, VM %d sends from a node's address", when, i)
			}
			if other := guests[1-i]; u.reachesWire(vm.Capture, vm, ethernet(broadcastMAC, other.mac, u.datagram(other.ip), 0x0800)) {
				t.Fatalf("%s, VM %d sends as the other VM", when, i)
			}
		}
	}
	expectProtected("at first")

	// The new store can read w1 before the adoption, and w2 only after it.
	u.Shell(w2, "nft 'add table inet test; add chain inet test in { type filter hook input priority 0; }; add rule inet test in tcp dport 6651 reject with tcp reset'")
	u.loseStore()
	u.putNodes(http.MethodPost, "flt", map[string]string{w1: "br0", w2: "br0"}, true)
	u.Create(u.Ctx, "network", flatNetwork.Body())
	u.Create(u.Ctx, "security-group", testbed.GroupBody(flatNetwork.ID, testbed.Object{"direction": "ingress"}, testbed.Object{"direction": "egress"}))
	// Only the new store allows this address, so it shows whose rules a switch has.
	const added = "198.18.0.7"
	for i := range guests {
		body := port(i)
		body["allowedAddresses"] = []string{flatNetwork.CIDR, added + "/32"}
		u.Create(u.Ctx, "port", body)
	}
	hasNewRules := func(node string) error {
		return testsite.Contains(u.Shell(node, "ovs-ofctl -O OpenFlow13 dump-flows br-int"), added)
	}
	u.waitReason(w1, "belongs to the kvnet cluster")
	u.Eventually("all bridges connect", func() error {
		_, body, _ := u.Do(u.Ctx, http.MethodGet, "/readyz", nil) // a failure has no such text
		return testsite.Contains(string(body), "4 of the 4 connected switches")
	})

	_, response, err := u.Do(u.Ctx, http.MethodPost, "/kvnet/v1/adopt", testbed.Object{"dryRun": false})
	u.NoError(err)
	u.Eventually("w1 is adopted", func() error {
		expectProtected("during the adoption")
		return hasNewRules(w1)
	})
	for range 20 {
		expectProtected("while w2 is not read")
		time.Sleep(50 * time.Millisecond)
	}
	u.NoError(testsite.Contains(string(response), "the OVSDB of node w2 has not been read"))
	if hasNewRules(w2) == nil {
		t.Error("w2 is programmed before it is read")
	}

	u.Shell(w2, "nft delete table inet test")
	u.Eventually("w2 is adopted", func() error {
		expectProtected("while w2 is being read")
		return hasNewRules(w2)
	})
	u.waitComplete(u.Nodes()...)
	expectProtected("at the end")
	u.ping(u.flat)
}

func TestAPartlyRebuiltStoreTakesNoNodeFromTheTunnelFilter(t *testing.T) {
	t.Parallel()
	const filter = "nft list table inet kvnet"
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.loseStore()
	body := s.NodeBody()
	body.Nodes = body.Nodes[:1]
	s.Must(s.Ctx, http.MethodPost, server.NodePath, body)
	const marker = "192.0.2.77"
	s.Must(s.Ctx, http.MethodPost, server.NodePath, testbed.Object{"nodes": []testbed.Object{{"hostname": "third", "type": "OTHER", "managementIp": marker}}})
	s.Agents[w1].SetToken(s.JoinToken(w1))
	s.WaitOutput(w1, filter, marker)
	s.NoError(testsite.Contains(s.Shell(w1, filter), management[w2].String()))

	s.waitReason(w1, "belongs to the kvnet cluster")
	s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/adopt", testbed.Object{"dryRun": false})
	s.Eventually("the filter follows the adopted store", func() error {
		if rules := s.Shell(w1, filter); strings.Contains(rules, management[w2].String()) {
			return fmt.Errorf("it is %s", rules)
		}
		return nil
	})
}

func TestAPartlyRebuiltStoreRemovesNoUplink(t *testing.T) {
	t.Parallel()
	u := newUnderlay(t, lab.BareConfig{Workers: 2})
	const vethIndex = "ip -o link show kvv0-br0 | cut -d : -f 1"
	before := u.Shell(w1, vethIndex)
	u.loseStore()
	u.putNodes(http.MethodPost, "flt", map[string]string{w1: "other", w2: "other"}, true)
	u.Eventually("the agent reports on the new store's uplink", func() error {
		return testsite.Contains(u.Shell(w1, "ovs-vsctl get Open_vSwitch . external_ids"), "other")
	})
	if after := u.Shell(w1, vethIndex); after != before {
		t.Errorf("the veth pair had the index %q, and now %q", before, after)
	}
}
