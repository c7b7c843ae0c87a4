package agent

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"kvnet/model"
)

// encryptedDisturbances run a second time, with encrypted tunnels.
var encryptedDisturbances = []string{"migration", "failover", "restarts", "restart of a switch", "upgrade", "restore", "no leader"}

func init() {
	for _, name := range encryptedDisturbances {
		i := slices.IndexFunc(disturbances, func(d disturbance) bool { return d.name == name })
		disturbances = append(disturbances, withEncryption(disturbances[i]))
	}
	disturbances = append(disturbances, encryptionOnAndOff())
}

func withEncryption(d disturbance) disturbance {
	encrypted := d
	encrypted.name = "encrypted " + d.name
	encrypted.short, encrypted.noFabric = false, true
	encrypted.prepare = func(s *workloadSite) {
		if d.prepare != nil {
			d.prepare(s)
		}
		c := s.watchCables()
		s.setEncryption(true)
		s.waitEncryption(model.EncryptionRequire, 0)
		s.waitFirstHandshakes()
		s.T.Cleanup(func() { c.expectEncrypted("in the whole test") })
	}
	return encrypted
}

// waitFirstHandshakes keeps the workload's first SYNs out of WireGuard's queue. It repeats a failed handshake after 5 s,
// and would deliver them in the middle of their connections.
func (s *workloadSite) waitFirstHandshakes() {
	s.T.Helper()
	for _, node := range s.Nodes() {
		s.Eventually("the handshakes of "+node, func() error {
			if times := s.Shell(node, "wg show kvnet-wg latest-handshakes"); slices.Contains(strings.Fields(times), "0") {
				s.T.Logf("%s waits for a handshake:\n%s", node, s.Shell(node, "wg show kvnet-wg"))
				time.Sleep(time.Second) // A process costs real time, and waiting does not.
				return fmt.Errorf("a peer has had none:\n%s", times)
			}
			return nil
		})
	}
}

func encryptionOnAndOff() disturbance {
	var c *cables
	var taps []*wiretap
	expectPlaintext := func(s *workloadSite) {
		c.reset()
		for _, tap := range taps {
			tap.expect(true)
		}
		if c.take("readable") == 0 {
			s.T.Error("the cables show no plaintext")
		}
	}
	turnOn := func(s *workloadSite) {
		tap := func(from, to *workloadVM) *wiretap {
			return &wiretap{s: s.site, from: from.NS, to: to.NS, fromNode: from.worker, toNode: to.worker, destination: netip.AddrPortFrom(to.ip, portOpening)}
		}
		c = s.watchCables()
		taps = []*wiretap{tap(s.consumer, s.web), tap(s.web, s.database)} // VXLAN and Geneve
		expectPlaintext(s)
		s.setEncryption(true)
		s.waitEncryption(model.EncryptionRequire, 0)
		c.reset()
		s.waitManaged()
		for _, tap := range taps {
			tap.expect(false)
		}
	}
	turnOff := func(s *workloadSite) {
		c.expectEncrypted("from require on")
		s.setEncryption(false)
		s.waitEncryption(model.EncryptionOff, 0)
		s.waitManaged()
		expectPlaintext(s)
	}
	return disturbance{
		name: "encryption on and off", noFabric: true, nodes: twoGateways, arrange: webApart, prepare: (*workloadSite).useStrictReversePathFilters,
		steps: []step{{"turning it on", turnOn, noLoss}, {"turning it off", turnOff, noLoss}},
	}
}
