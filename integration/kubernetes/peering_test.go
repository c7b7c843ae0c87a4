package kubernetes

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"

	"kvnet/integration/harness"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/pause"
	"kvnet/model"
)

// peerTeam is a namespace whose user may write nowhere else. Its VM talks to the other team's, which is on the
// other worker. Its neighbour is there too, so a ping to that follows those packets through the tunnel as a marker.
type peerTeam struct {
	tenant
	// number is in its prefixes.
	number    int
	peer      *peerTeam
	vm        *netns.NS
	addresses dualStack
	arrivals  *probe.Capture
	neighbour netip.Addr
}

// asUser runs kubectl with the team's rights.
func (p *peerTeam) asUser(arguments, input string) {
	p.t.Helper()
	_, err := p.Feed(p.ctx, input, fmt.Sprintf("kubectl --as=%s-dev -n %[1]s %s", p.namespace, arguments))
	requireNil(p.t, err)
}

func (p *peerTeam) router(peerings string) string {
	return teamManifest("Router", "edge", "{networks: [app], peerings: ["+peerings+"]}")
}

func (p *peerTeam) consent() {
	entry := fmt.Sprintf("{namespace: %s, router: edge, key: 4f9c27d1, cidrs: [10.%d.0.0/16, 'fd00:%[2]d::/48']}", p.peer.namespace, p.peer.number)
	p.asUser("apply -f -", p.router(entry))
}

func (p *peerTeam) withdraw() { p.asUser("apply -f -", p.router("")) }

// shows waits until the status of the team's Router has some texts, and none of those that begin with "!".
func (p *peerTeam) shows(texts ...string) {
	p.t.Helper()
	p.has("the status of "+p.namespace, func() (string, error) {
		return p.Sh(p.ctx, "kubectl -n "+p.namespace+" get krouter edge -o jsonpath={.status}")
	}, texts...)
}

func (p *peerTeam) setUp(node, otherNode string) {
	// No controller aggregates the roles here.
	p.must(p.t, p.ctx, fmt.Sprintf(`kubectl create namespace %s
		for role in kvnet-edit kvnet-view; do kubectl -n %[1]s create rolebinding $role --clusterrole=$role --user=%[1]s-dev; done`, p.namespace))
	network := teamManifest("Network", "app", fmt.Sprintf("{cidr: 10.%d.0.0/24, cidr6: 'fd00:%[1]d::/64'}", p.number))
	group := teamManifest("SecurityGroup", "peer", fmt.Sprintf("{vmSelector: {}, ingress: [{network: app}, {cidr: 10.%d.0.0/16}, {cidr: 'fd00:%[1]d::/48'}]}", p.peer.number))
	p.asUser("apply -f -", network+"\n---\n"+group+"\n---\n"+p.router(""))

	v := p.create("vm", "app", "", "Always")
	p.addresses = dualStack{model.IPv4: boot(p.ctx, p.t, v, node)}
	p.neighbour = boot(p.ctx, p.t, p.create("neighbour", "app", "", "Always"), otherNode)
	p.vm = v.NS()
	p.arrivals = captureArrivals(p.t, p.vm)
	p.eventually("the IPv6 address", func() (err error) {
		p.addresses[model.IPv6], err = p.Address(p.ctx, "-n "+p.namespace+" kport/vm.net", ".status.addresses[1]")
		return err
	})
	// The guest has no DHCPv6 client.
	p.must(p.t, p.ctx, fmt.Sprintf("ip netns exec %s sh -ec 'sysctl -w net.ipv6.conf.eth0.disable_ipv6=0; ip address add %s/64 dev eth0 nodad; ip route replace ::/0 via fd00:%d::1'",
		p.vm.Name, p.addresses[model.IPv6], p.number))
}

// peerSocket is a team's end of a connection to its peer.
type peerSocket struct {
	net.Conn
	team *peerTeam
}

func (s peerSocket) String() string {
	return fmt.Sprintf("%s from %s to %s", s.LocalAddr().Network(), s.LocalAddr(), s.RemoteAddr())
}

// send returns a function that reports whether the packet has arrived.
func (s peerSocket) send() (arrived func() bool) {
	token := []byte(rand.Text())
	_, err := s.Write(token)
	requireNil(s.team.t, err)
	return func() bool { return len(s.team.peer.received(token)) > 0 }
}

func (p *peerTeam) received(token []byte) []probe.Frame {
	return p.arrivals.Matching(func(packet gopacket.Packet) bool { return bytes.Contains(packet.Data(), token) })
}

// passing sends on each socket, and returns those whose packet arrives before a marker.
func passing(sockets []peerSocket) (out []peerSocket) {
	for _, s := range sockets {
		arrived := s.send()
		requireNil(s.team.t, probe.Ping(harness.Context(s.team.t, limit), s.team.vm, s.team.neighbour))
		if arrived() {
			out = append(out, s)
		}
	}
	return out
}

// openUDP returns a socket from and to a port.
func (p *peerTeam) openUDP(family model.Family, port uint16) peerSocket {
	s := peerSocket{team: p}
	requireNil(p.t, p.vm.Do(func() (err error) {
		local := net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.addresses[family], port))
		s.Conn, err = net.DialUDP("udp", local, net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.peer.addresses[family], port)))
		return err
	}))
	p.t.Cleanup(func() { _ = s.Close() })
	return s
}

// openTCP returns both ends of a connection to the peer.
func (p *peerTeam) openTCP(family model.Family) []peerSocket {
	var listener net.Listener
	requireNil(p.t, p.peer.vm.Do(func() (err error) {
		listener, err = net.Listen("tcp", netip.AddrPortFrom(p.peer.addresses[family], 0).String())
		return err
	}))
	defer listener.Close()
	var client net.Conn
	requireNil(p.t, p.vm.Do(func() (err error) {
		client, err = net.DialTimeout("tcp", listener.Addr().String(), limit)
		return err
	}))
	requireNil(p.t, listener.(*net.TCPListener).SetDeadline(time.Now().Add(limit)))
	accepted, err := listener.Accept()
	requireNil(p.t, err)
	p.t.Cleanup(func() { _, _ = client.Close(), accepted.Close() })
	return []peerSocket{{client, p}, {accepted, p.peer}}
}

// peeringLab has two teams, and a UDP connection between them in each family.
type peeringLab struct {
	*Cluster
	t         testing.TB
	ctx       context.Context
	blue, red *peerTeam
	udp       []peerSocket
}

func newPeeringLab(t testing.TB) peeringLab {
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	blue := &peerTeam{tenant: tenant{k, t, ctx, "blue"}, number: 10}
	red := &peerTeam{tenant: tenant{k, t, ctx, "red"}, number: 50, peer: blue}
	blue.peer = red
	blue.setUp("w1", "w2")
	red.setUp("w2", "w1")
	l := peeringLab{Cluster: k, t: t, ctx: ctx, blue: blue, red: red}
	for family := range blue.addresses {
		l.udp = append(l.udp, blue.openUDP(family, 4000), red.openUDP(family, 4000))
	}
	return l
}

func (l peeringLab) expectArrival(sockets []peerSocket) {
	l.t.Helper()
	harness.Eventually(l.t, limit, "packets in both directions", func() error {
		if passed := passing(sockets); len(passed) < len(sockets) {
			return fmt.Errorf("only these pass: %v", passed)
		}
		return nil
	})
}

// expectEnd requires that a withdrawal stops the connections that either team has opened, in both directions.
func (l peeringLab) expectEnd(how string, withdraw func()) {
	l.t.Helper()
	l.expectArrival(l.udp)
	l.refreshFlowCaches()
	var tcp []peerSocket
	for family := range l.blue.addresses {
		tcp = slices.Concat(tcp, l.blue.openTCP(family), l.red.openTCP(family))
	}
	l.expectArrival(tcp)

	withdraw()
	// TCP sends nothing new behind a lost segment, so UDP finds the moment.
	harness.Eventually(l.t, soon, "the end of the peering after "+how, func() error {
		if passed := passing(l.udp); len(passed) > 0 {
			return fmt.Errorf("these pass: %v", passed)
		}
		return nil
	})
	l.refreshFlowCaches()
	if passed := passing(slices.Concat(tcp, l.udp)); len(passed) > 0 {
		l.t.Fatalf("after %s these pass: %v", how, passed)
	}
}

// refreshFlowCaches also does what an agent would, on a switch whose cached flows may outlast a change of the rules.
func (l peeringLab) refreshFlowCaches() {
	for _, worker := range l.Workers {
		requireNil(l.t, l.Node(worker).WaitRevalidated(l.ctx))
		requireNil(l.t, l.Node(worker).PurgeIfMegaflowsGoStale(l.ctx))
	}
}

func TestTwoTeamsPeerAndEitherEndsIt(t *testing.T) {
	l := newPeeringLab(t)
	blue, red := l.blue, l.red
	if _, err := l.Feed(l.ctx, red.router(""), "kubectl --as=blue-dev -n red replace -f -"); err == nil || !strings.Contains(err.Error(), "Forbidden") {
		t.Fatalf("blue writes the Router of red: %v", err)
	}
	const ready = `"status":"True","type":"Ready"`
	blue.consent()
	blue.shows(`"state":"Waiting"`, ready, `"status":"True","type":"Degraded"`)
	if passed := passing(l.udp); len(passed) > 0 {
		t.Fatalf("with the consent of one team these pass: %v", passed)
	}
	red.consent()
	blue.shows(`{"namespace":"red","prefixes":["10.50.0.0/24","fd00:50::/64"],"router":"edge","state":"Active"}`, ready, `"status":"False","type":"Degraded"`)

	l.expectEnd("an edit", blue.withdraw)
	blue.shows("!peerings")
	red.shows(`{"namespace":"blue","router":"edge","state":"Waiting"}`, ready)
	blue.consent()

	l.expectEnd("an invalid edit", func() {
		red.asUser("apply -f -", red.router("{namespace: blue, router: edge, key: 4f9c27d1, cidrs: [10.10.0.0/16, 10.10.1.0/24]}"))
	})
	red.shows(`"reason":"Invalid"`, "peerings[0].cidrs[1] 10.10.1.0/24 overlaps")
	red.consent()

	// kvnet keeps the stored router during the first minute of its CRD.
	l.expectEnd("a deletion", func() { blue.asUser("delete krouter edge", "") })
	blue.consent()

	blue.asUser(`patch krouter edge --type merge -p '{"metadata":{"finalizers":["example.com/hold"]}}'`, "")
	l.expectEnd("a deletion that a finalizer holds", func() { blue.asUser("delete krouter edge --wait=false", "") })
	blue.asUser(`patch krouter edge --type merge -p '{"metadata":{"finalizers":null}}'`, "")
	blue.consent()

	// No controller empties the namespace here, so its Router stays, even when the namespace is forced away.
	l.expectEnd("the deletion of a namespace", func() { red.kubectl("delete namespace red --wait=false") })
	created, err := time.Parse(time.RFC3339, red.kubectl("get krouter edge -o jsonpath={.metadata.creationTimestamp}"))
	requireNil(t, err)
	pause.For(l.ctx, time.Until(created.Add(6*time.Second))) // kvnet allows for five seconds between clocks
	l.must(t, l.ctx, `kubectl get namespace red -o json | jq '.spec.finalizers = []' | kubectl replace --raw /api/v1/namespaces/red/finalize -f -
		kubectl create namespace red`)
	red.shows("from an earlier namespace", "!Active")
	if passed := passing(l.udp); len(passed) > 0 {
		t.Errorf("in a namespace that was created again these pass: %v", passed)
	}
}

func TestNoRestoreOrRebuildRevivesAPeering(t *testing.T) {
	harness.Long(t)
	l := newPeeringLab(t)
	l.blue.consent()
	l.red.consent()
	l.expectArrival(l.udp)
	restore := l.backUp(l.ctx, t)
	l.expectEnd("a deletion", func() { l.red.asUser("delete krouter edge", "") })

	teams := []*peerTeam{l.blue, l.red}
	for _, team := range teams { // Each has its own text, because a router's ICMP errors quote it to the sender.
		sendSteadily(t, team.vm, 0, netip.AddrPortFrom(team.peer.addresses[model.IPv4], 9), "from "+team.namespace)
	}
	expectNothing := func(after string) {
		// Its lease shows that the switches follow the store.
		boot(l.ctx, t, l.blue.create(after, "app", "", "Always"), "w1")
		if passed := passing(l.udp); len(passed) > 0 {
			t.Fatalf("after the %s these pass: %v", after, passed)
		}
		for _, team := range teams {
			if frames := team.peer.received([]byte("from " + team.namespace)); len(frames) > 0 {
				t.Fatalf("during the %s, %d packets of %s have passed, such as %s", after, len(frames), team.namespace, frames[0])
			}
		}
	}
	restore()
	expectNothing("restore")

	s := l.Servers[0]
	requireNil(t, errors.Join(s.Stop(), os.RemoveAll(s.DataDir()), s.Launch()))
	l.blue.stored("/router/blue%2Fedge", "red/edge")
	l.must(t, l.ctx, l.clientCommand()+"adopt --yes")
	expectNothing("rebuild")

	l.red.consent()
	l.expectArrival(l.udp)
}
