package agent

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/released"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// fixedPort is the source port of both tenants' UDP clients, as with IPsec and SIP.
const fixedPort = 4500

// egressReuse passes the address of red's router on w1 to blue's router, while a server keeps red's connections.
type egressReuse struct {
	*egressSite
	red, blue         tenant
	address           netip.Addr
	service           netip.AddrPort
	redTCP, serverTCP net.Conn
	redUDP, serverUDP *net.UDPConn
	// redSession is the source that the server sees of redUDP.
	redSession netip.AddrPort
}

func newEgressReuse(t *testing.T) *egressReuse {
	testenv.Prefer(t, testenv.KernelDatapath) // there the host and the switch share one conntrack table
	t.Parallel()
	s, _ := newEgressSite(t)
	s.gatherRouters()
	return &egressReuse{
		egressSite: s, red: s.tenants[0], blue: s.tenants[1], address: egressNetwork.Address(11), service: netip.AddrPortFrom(internet, fixedPort),
	}
}

func (r *egressReuse) routerWith(t tenant, address netip.Addr) testbed.Object {
	router := egressRouterBody(t.segment)
	router["external"] = testbed.Object{"ip": address, "network": egressNetwork.ID}
	return router
}

func (r *egressReuse) openRedConnections() {
	r.T.Helper()
	r.requireSource(r.red, r.red.vm1, w2)
	r.redTCP, r.serverTCP = r.connect(fixedPort)
	r.serverUDP = r.listenUDP(r.outside(), r.service)
	r.redUDP = r.listenUDP(r.red.vm1.NS, netip.AddrPortFrom(vm1IP, fixedPort))
	r.exchangeUDP()
	r.Shell(w1, "sysctl -qw net.netfilter.nf_conntrack_udp_timeout=600 net.netfilter.nf_conntrack_udp_timeout_stream=600")
	r.exchangeUDP()
}

// exchangeUDP sends a request and a response on red's session.
func (r *egressReuse) exchangeUDP() {
	r.T.Helper()
	buffer := make([]byte, 100)
	_, err := r.redUDP.WriteToUDPAddrPort([]byte("request"), r.service)
	r.NoError(err)
	_, r.redSession, err = r.serverUDP.ReadFromUDPAddrPort(buffer)
	r.NoError(err)
	_, err = r.serverUDP.WriteToUDPAddrPort([]byte("response"), r.redSession)
	r.NoError(err)
	_, err = r.redUDP.Read(buffer)
	r.NoError(err)
}

// giveToBlue creates blue's router anew, with red's address.
func (r *egressReuse) giveToBlue() {
	r.T.Helper()
	r.Delete("router", "router2")
	r.Create(r.Ctx, "router", r.routerWith(r.blue, r.address))
}

// startAgentWhenAwaited starts the agent of w1 once blue waits for it, or has got the address without it.
func (r *egressReuse) startAgentWhenAwaited() {
	r.T.Helper()
	port := uint16(20000)
	r.Eventually("blue's router waits for w1", func() error {
		// The datapath's cached flows may still let blue out by its former address, so only the host's entry tells.
		port++
		_, _ = probe.AskTCP(r.Within(attempt), r.blue.vm1.NS, port, outsideWeb)
		if r.Shell(w1, fmt.Sprintf("conntrack -L -s %s 2>&1 | grep sport=%d || true", r.address, port)) != "" {
			r.T.Error("blue's router has got the address while the agent was down")
			return nil
		}
		_, flows, err := r.Do(r.Ctx, http.MethodGet, "/kvnet/v1/flows", nil)
		return errors.Join(err, testsite.Contains(string(flows), r.address.String()+" (its connections are yet to be deleted by the agent of w1)"))
	})
	r.Agents[w1].Start()
}

// requireNothingInherited has the server send on red's connections.
func (r *egressReuse) requireNothingInherited() {
	r.T.Helper()
	arrivals := r.capture(r.blue.vm1.NS)
	r.requireSource(r.blue, r.blue.vm1, w2)
	if entries := r.Shell(w1, fmt.Sprintf("conntrack -L -s %s 2>&1 | grep dport=%d || true", r.address, fixedPort)); entries != "" {
		r.T.Errorf("the host has red's entries:\n%s", entries)
	}

	blueUDP := r.listenUDP(r.blue.vm1.NS, netip.AddrPortFrom(vm1IP, fixedPort))
	r.NoError(r.serverUDP.SetDeadline(time.Now().Add(timeout)))
	_, err := blueUDP.WriteToUDPAddrPort([]byte("request"), r.service)
	r.NoError(err)
	_, blueSession, err := r.serverUDP.ReadFromUDPAddrPort(make([]byte, 100))
	r.NoError(err)
	secret := []byte("for red")
	_, err = r.serverUDP.WriteToUDPAddrPort(secret, r.redSession)
	r.NoError(errors.Join(err, r.serverTCP.SetDeadline(time.Now().Add(timeout))))
	_, _ = r.serverTCP.Write(secret) // a host without the entry may have reset the connection
	r.NoError(probe.Ping(r.Within(timeout), r.blue.vm1.NS, internet))

	inherited := arrivals.Matching(func(p gopacket.Packet) bool {
		tcp, ok := p.TransportLayer().(*layers.TCP)
		return ok && tcp.SrcPort == fixedPort || bytes.Contains(p.Data(), secret)
	})
	if len(inherited) > 0 {
		r.T.Errorf("blue's VM has got %d packets of red's connections; the server sees red as %s, and blue as %s", len(inherited), r.redSession, blueSession)
	}
}

func TestEgressReuseAfterARouterThatTheAgentNeverSaw(t *testing.T) {
	r := newEgressReuse(t)
	r.Agents[w1].Kill()
	r.address = egressNetwork.Address(21)
	r.Delete("router", "router1")
	r.Create(r.Ctx, "router", r.routerWith(r.red, r.address))
	r.openRedConnections()
	r.Delete("router", "router1")
	r.Agents[w1].Start()
	r.Agents[w1].WaitPage("/readyz", "")
	r.giveToBlue()
	r.requireNothingInherited()
}

func TestEgressReuseAfterRulesThatOutlastTheirRouter(t *testing.T) {
	r := newEgressReuse(t)
	r.openRedConnections()
	reconnect := r.rejectServer(w1, r.Servers[0].Host, "tcp sport 6654")
	r.Delete("router", "router1")
	r.waitHostEntries(0)
	r.exchangeUDP() // that makes the entry again
	reconnect()
	r.giveToBlue()
	r.requireNothingInherited()
}

func TestEgressReuseWaitsForTheAgentOfAFormerGateway(t *testing.T) {
	r := newEgressReuse(t)
	r.openRedConnections()
	r.Agents[w1].Kill()
	r.undrain(w2)
	r.drain(w1)
	r.requireSource(r.red, r.red.vm1, w1)
	r.Delete("router", "router1")
	r.undrain(w1)
	r.drain(w2)
	r.requireSource(r.blue, r.blue.vm1, w2)
	r.giveToBlue()
	r.startAgentWhenAwaited()
	r.requireNothingInherited()
}

// Such entries are from before a restore or an upgrade.
func TestEgressReuseFindsNoEntriesThatTheStoreDoesNotExplain(t *testing.T) {
	r := newEgressReuse(t)
	r.openRedConnections()
	unknown := egressNetwork.Address(99)
	// An entry without NAT or a reply would be deleted with each change of the settings.
	r.Shell(w1, fmt.Sprintf("conntrack -I -p udp -s %s -d %s --sport 1 --dport 2 -t 600 -u SEEN_REPLY 2>&1", unknown, internet))
	var edits int
	r.Eventually("the agent deletes the entry", func() error {
		edits++ // new settings spare the wait for the agent's next poll
		r.Update("network", egressNetwork.ID, egressBody(testbed.Object{"blockedPrefixes": []string{fmt.Sprintf("198.51.100.%d/32", edits%2)}}))
		time.Sleep(time.Second)
		return testsite.Contains(r.Shell(w1, fmt.Sprintf("conntrack -L -s %s 2>&1", unknown)), " 0 flow entries")
	})
	r.requireRedSession()
}

// requireRedSession checks that the host has kept red's entry, without which it would choose another source port.
func (r *egressReuse) requireRedSession() {
	r.T.Helper()
	before := r.redSession
	deadline := time.Now().Add(timeout)
	r.NoError(errors.Join(r.redUDP.SetDeadline(deadline), r.serverUDP.SetDeadline(deadline)))
	if r.exchangeUDP(); r.redSession != before {
		r.T.Fatalf("red's session has changed from %s to %s", before, r.redSession)
	}
}

func TestEgressReuseWorksWithReleasedAndNewAgentsAndServers(t *testing.T) {
	earlier := released.Last(t)
	r := newEgressReuse(t)
	current := r.Binary
	r.openRedConnections()
	for _, binaries := range []struct{ server, agent string }{{current, earlier}, {earlier, earlier}, {earlier, current}, {current, current}} {
		r.Agents[w1].Kill()
		r.Binary = binaries.agent
		r.Agents[w1].Start()
		r.NoError(r.Server.Stop())
		r.Binary = binaries.server
		r.NoError(r.Server.Start(r.Ctx))
		r.waitComplete(r.Nodes()...)
		r.Delete("router", "router2")
		r.Create(r.Ctx, "router", egressRouterBody(r.blue.segment))
		r.WaitInstalled(r.Ctx)
		r.requireSource(r.blue, r.blue.vm1, w2)
		r.requireRedSession()
	}
}
