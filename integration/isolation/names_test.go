package isolation

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/miekg/dns"

	"kvnet/integration/ovs"
)

const (
	domain  = "internal"
	queries = 60
	// noName is the result of a query that is forwarded, because nameServer does not respond.
	noName = ""
)

var nameServer = netip.MustParseAddr("203.0.113.53")

// resolves returns what a VM with names gets for the name of another.
func (t *topology) resolves(asker, named *port) string {
	from, n := asker.network, named.network
	if n.names && (n == from || n.router != nil && n.router == from.router) {
		return named.ip.String()
	}
	return noName
}

// checkNames asks for the names of VMs. Only the VM that asks may get the response, and only one about its own tenant.
func (w *world) checkNames(d dice, t *topology) {
	askers := where(t.ports, func(p *port) bool { return p.network.router != nil && t.owner(p.network, p.ip) == p })
	results := map[bool]int{}
	var sent []func()
	for range queries {
		asker := pick(d, askers)
		named := pick(d, where(t.ports, func(p *port) bool { return p.network.router == asker.network.router || d.oneIn(10) }))
		query := frame{vm: asker, src: asker.mac, dst: asker.network.router.mac, etherType: typeIPv4,
			srcIP: asker.ip, dstIP: nameServer, udpPort: udpPorts[0], question: named.name + "." + domain + "."}
		var want []string
		var ids []int
		responses := func() (all []string) {
			for _, id := range ids {
				all = append(all, w.wire.responses[id]...)
			}
			return slices.Compact(all)
		}
		if asker.network.names {
			result := t.resolves(asker, named)
			results[result == noName]++
			if result != noName {
				want = []string{asker.name + ": " + result}
			}
		}
		w.Eventually("a response", func() error {
			ids = append(ids, w.send(query))
			answered := func() bool { return len(responses()) >= len(want) }
			if w.must(w.wire.receiveUntil(ovs.Patience(time.Second), answered)); !answered() {
				return fmt.Errorf("%s gets none for %s", asker.name, query.question)
			}
			return nil
		})
		sent = append(sent, func() {
			if got := responses(); !slices.Equal(got, want) {
				w.t.Errorf("%s asks for %s: responses %q, want %q", asker.name, query.question, got, want)
			}
		})
	}
	w.drain()
	for _, compare := range sent {
		compare()
	}
	if results[true] == 0 || results[false] == 0 {
		w.t.Errorf("%d names resolve and %d do not, want both kinds", results[false], results[true])
	}
}

// encodeQuery returns a DNS query whose id is that of the frame.
func encodeQuery(name string, id int) []byte {
	query, err := new(dns.Msg).SetQuestion(name, dns.TypeA).Pack()
	if err != nil {
		panic(err)
	}
	binary.BigEndian.PutUint16(query, uint16(id))
	return query
}

// recordResponse records a frame if it is a DNS response.
func (w *wire) recordResponse(intf string, data []byte) {
	udp, _ := gopacket.NewPacket(data, layers.LayerTypeEthernet, gopacket.Lazy).Layer(layers.LayerTypeUDP).(*layers.UDP)
	var m dns.Msg
	if udp == nil || uint16(udp.SrcPort) != udpPorts[0] || m.Unpack(udp.Payload) != nil {
		return
	}
	result := dns.RcodeToString[m.Rcode]
	for _, record := range m.Answer {
		result = dns.Field(record, 1)
	}
	w.responses[int(m.Id)] = append(w.responses[int(m.Id)], intf+": "+result)
}
