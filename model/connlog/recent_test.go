package connlog

import (
	"encoding/json"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestRecentKeepsTheLatestDistinctConnections(t *testing.T) {
	r := NewRecent()
	port := PortID{"02:00:00:00:00:01", 1}
	for i, to := range []uint16{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 5, 5} {
		r.Add(port, Connection{Time: time.Unix(int64(i), 0), Verdict: Deny, Port: to})
	}
	var got []uint16
	for _, c := range r.Of(port) {
		got = append(got, c.Port)
	}
	if want := []uint16{5, 12, 11, 10, 9, 8, 7, 6, 4, 3}; !slices.Equal(got, want) {
		t.Errorf("got the ports %v, want %v", got, want)
	}
	if changed := r.TakeChanged(); !slices.Equal(changed, []PortID{port}) {
		t.Errorf("%v have changed, want %v", changed, port)
	}
	r.Add(port, r.Of(port)...)
	if changed := r.TakeChanged(); len(changed) > 0 {
		t.Errorf("a repeated report has changed %v", changed)
	}
	r.Keep(func(PortID) bool { return false })
	if all := r.All(); len(all) > 0 {
		t.Errorf("%v are not forgotten", all)
	}
}

func TestAServerCoversEveryAuditedConnection(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, ports := range []int{1, maxAudited / 2, 5 * maxAudited} {
		agent := NewRecent()
		server := NewRecent()
		var audited []Connection
		for i := range 1000 {
			c := Connection{Time: time.Unix(int64(i), 0).UTC(), Verdict: Audit, Protocol: "tcp", Port: uint16(1 + random.IntN(ports))}
			c.Peer = netip.AddrFrom4([4]byte{10, byte(random.IntN(3)), 0, byte(random.Uint32())})
			if i%5 == 0 {
				c.Peer = netip.AddrFrom16([16]byte{0xfd, 15: byte(random.Uint32())})
			}
			audited = append(audited, c)
			scan := Connection{Time: c.Time, Verdict: Deny, Peer: c.Peer, Port: uint16(i)}
			agent.Add(PortID{}, c, scan)
			if i%200 == 199 {
				server.Add(PortID{}, throughJSON(t, agent.Of(PortID{}))...)
			}
		}
		list := server.Of(PortID{})
		if folded := slices.ContainsFunc(list, func(c Connection) bool { return c.Port == 0 }); len(list) > MaxRecent || folded != (ports > maxAudited) {
			t.Errorf("%d ports give %d entries; folded: %v", ports, len(list), folded)
		}
		for _, c := range audited {
			if !slices.ContainsFunc(list, func(entry Connection) bool { return covers(entry, c) }) {
				t.Fatalf("with %d ports, nothing covers %+v", ports, c)
			}
		}
		server.TakeChanged()
		server.Add(PortID{}, agent.Of(PortID{})...)
		if len(server.TakeChanged()) > 0 {
			t.Errorf("with %d ports, a repeated report changes the list", ports)
		}
	}
}

func throughJSON(t *testing.T, in []Connection) (out []Connection) {
	text, err := json.Marshal(in)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func covers(entry, c Connection) bool {
	hasPeer := entry.Peer == c.Peer || slices.ContainsFunc(entry.Peers[:], func(p netip.Prefix) bool { return p.Contains(c.Peer) })
	return entry.Verdict == c.Verdict && hasPeer && (entry.Port == c.Port || entry.Port == 0)
}

func TestPeersJoinOnlyTheNearestAddresses(t *testing.T) {
	r := NewRecent()
	for _, peer := range []string{"192.0.2.1", "10.0.0.5", "10.1.0.1", "10.0.0.6", "10.2.0.1", "10.0.0.4"} {
		r.Add(PortID{}, Connection{Verdict: Audit, Peer: netip.MustParseAddr(peer)})
	}
	want := []string{"10.0.0.4/30", "10.1.0.1/32", "10.2.0.1/32", "192.0.2.1/32"}
	if got := r.Of(PortID{}); len(got) != 1 || !slices.Equal(got[0].Peers.Strings(), want) {
		t.Errorf("got %v, want one entry with %v", got, want)
	}
}

func TestAScanDisplacesOnlyItsOwnEntries(t *testing.T) {
	audited := func(d Direction, protocol string, peer byte, port uint16) Connection {
		return Connection{Verdict: Audit, Direction: d, Protocol: protocol, Peer: netip.AddrFrom4([4]byte{192, 0, 2, peer}), Port: port}
	}
	ntp := audited(Egress, "udp", 201, 123)
	dns := audited(Egress, "udp", 201, 53)
	web := audited(Ingress, "tcp", 202, 443)
	for name, c := range map[string]struct {
		scan func(i byte) Connection
		kept []Connection
	}{
		"inbound":    {func(i byte) Connection { return audited(Ingress, "tcp", 1, uint16(i)) }, []Connection{ntp, dns, web, audited(Ingress, "udp", 1, 161)}},
		"outbound":   {func(i byte) Connection { return audited(Egress, "udp", 1, 1000+uint16(i)) }, []Connection{ntp, dns, web}},
		"many peers": {func(i byte) Connection { return audited(Ingress, "tcp", i, uint16(i)) }, []Connection{ntp, dns}},
		"protocols":  {func(i byte) Connection { return audited(Ingress, strconv.Itoa(int(i)), 1, 0) }, []Connection{ntp, web}},
	} {
		agent := NewRecent()
		server := NewRecent()
		agent.Add(PortID{}, c.kept...)
		for i := range byte(150) {
			probe := c.scan(i + 1)
			probe.Time = time.Unix(int64(i), 0)
			agent.Add(PortID{}, probe)
			if i%50 == 49 {
				server.Add(PortID{}, agent.Of(PortID{})...)
			}
		}
		for _, list := range [][]Connection{agent.Of(PortID{}), server.Of(PortID{})} {
			for _, want := range c.kept {
				if len(list) != maxAudited || !slices.Contains(list, want) {
					t.Errorf("%s: want %s/%d among %d entries, of %d", name, want.Protocol, want.Port, maxAudited, len(list))
				}
			}
		}
	}
}

// After a live migration, a server has the entries of two agents, and so folds others than either has.
func TestARepeatedReportChangesNoFullList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	server := NewRecent()
	for round := range 20 {
		report := make([]Connection, maxAudited)
		for i := range report {
			report[i] = Connection{
				Time: time.Unix(int64(round*maxAudited+i), 0), Verdict: Audit, Direction: []Direction{Ingress, Egress}[random.IntN(2)], Protocol: "tcp",
				Peer: netip.AddrFrom4([4]byte{192, 0, 2, byte(random.IntN(9))}), Port: uint16(1 + round*maxAudited + i),
			}
		}
		server.Add(PortID{}, report...)
		server.TakeChanged()
		server.Add(PortID{}, report...)
		if len(server.TakeChanged()) > 0 {
			t.Fatalf("report %d changes the list again", round)
		}
	}
}
