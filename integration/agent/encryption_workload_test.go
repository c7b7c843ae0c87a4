package agent

import (
	"net/netip"
	"slices"

	"kvnet/model"
)

// encryptedDisturbances run a second time, with encrypted tunnels.
var encryptedDisturbances = []string{"migration", "failover", "restarts", "restart of a switch", "restore", "no leader"}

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
	encrypted.short = false
	encrypted.prepare = func(s *workloadSite) {
		if d.prepare != nil {
			d.prepare(s)
		}
		c := s.watchCables()
		s.setEncryption(true)
		s.waitEncryption(model.EncryptionRequire, 0)
		s.T.Cleanup(func() { c.expectEncrypted("in the whole test") })
	}
	return encrypted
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
		name: "encryption on and off", nodes: twoGateways, prepare: (*workloadSite).useStrictReversePathFilters,
		steps: []step{{"turning it on", turnOn, noLoss}, {"turning it off", turnOff, noLoss}},
	}
}
