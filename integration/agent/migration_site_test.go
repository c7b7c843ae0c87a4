package agent

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/internal/nic"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// bystander is the worker that no VM migrates to or from.
const bystander = "w3"

// The groups of a migrationSite's VMs admit only servicePort.
const (
	servicePort = 5000
	clientPort  = 6000
)

// migrationSite has three workers on the kernel datapath, and dual-stack networks with tenant bridges.
type migrationSite struct {
	*site
	cards int
}

// card is an interface of a VM, with a security group of its name.
type card struct {
	*nic.NIC
	ns        *netns.NS
	name, mac string
	network   testbed.Network
	ip        netip.Addr
}

func newMigrationSite(t testing.TB) *migrationSite {
	t.Helper()
	testenv.Need(t, testenv.KernelDatapath) // only the kernel datapath takes conntrack entries
	return &migrationSite{site: newSite(t, lab.BareConfig{Workers: 3}, 1, agentListen, tlsOnly)}
}

func (s *migrationSite) addNetwork(segment int, cidr string) testbed.Network {
	s.T.Helper()
	s.waitComplete(s.Nodes()...)
	n := tenantNetwork(fmt.Sprint("net", segment), segment)
	n.CIDR = cidr
	body := n.Body()
	body["cidr6"] = twinPrefix(n)
	s.Create(s.Ctx, "network", body)
	return n
}

func (s *migrationSite) addVM(n testbed.Network, host int, worker string) *card {
	s.T.Helper()
	ns, err := s.AddNamespace(s.Ctx, fmt.Sprint("vm", s.cards))
	s.NoError(err)
	return s.addCard(ns, n, host, worker)
}

func (s *migrationSite) addCard(ns *netns.NS, n testbed.Network, host int, worker string) *card {
	s.T.Helper()
	s.cards++
	c := &card{ns: ns, name: fmt.Sprint("nic", s.cards), mac: fmt.Sprintf("fa:16:3e:00:00:%02x", s.cards), network: n, ip: n.Address(host)}
	var err error
	c.NIC, err = nic.Add(s.Ctx, ns, c.name, c.mac)
	s.NoError(err)
	s.NoError(ns.Batch(s.Ctx, fmt.Sprintf("address add %[2]s/24 dev %[1]s\naddress add %[3]s/64 dev %[1]s nodad\n", c.name, c.ip, twin(c.ip))))
	s.Create(s.Ctx, "security-group", c.group(portRule("ingress", "tcp", servicePort), portRule("ingress", "udp", servicePort)))
	s.Create(s.Ctx, "port", testbed.PortBody(c.name, n.ID, c.mac, c.ip.String(), "", c.name))
	s.plug(worker, c)
	s.NoError(c.Use(s.Ctx, c.linkTo(worker)))
	return c
}

// group returns the body of the card's group, which also allows all egress.
func (c *card) group(ingress ...testbed.Object) testbed.Object {
	group := testbed.GroupBody(c.name, inBothFamilies(append(ingress, testbed.Object{"direction": "egress"})...)...)
	group["log"] = "Denied"
	return group
}

func (c *card) linkTo(worker string) string { return c.name + "-" + worker }

func (c *card) at(f model.Family, port int) netip.AddrPort {
	if f == model.IPv6 {
		return netip.AddrPortFrom(twin(c.ip), uint16(port))
	}
	return netip.AddrPortFrom(c.ip, uint16(port))
}

// settle waits until packets follow the last change.
func (s *migrationSite) settle() {
	s.T.Helper()
	time.Sleep(copyTime)
	s.WaitInstalled(s.Ctx)
}

func (s *migrationSite) plug(worker string, cards ...*card) {
	s.T.Helper()
	for _, c := range cards {
		s.WaitBridge(s.Ctx, worker, c.network.Bridge(), true)
		s.NoError(lab.Veth(s.Ctx, s.Node(worker).NS, c.name, c.ns, c.linkTo(worker)))
		s.NoError(s.Node(worker).AddPort(s.Ctx, c.network.Bridge(), ovs.Port{Name: c.name, AttachedMAC: c.mac, InterfaceID: c.name}))
	}
}

func (s *migrationSite) unplug(worker string, cards ...*card) {
	s.T.Helper()
	for _, c := range cards {
		s.NoError(s.Node(worker).RemovePort(s.Ctx, c.name))
		s.NoError(c.ns.IP(s.Ctx, "link", "del", c.linkTo(worker)))
	}
	s.settle()
}

func (s *migrationSite) handOver(to string, cards ...*card) {
	s.T.Helper()
	for _, c := range cards {
		s.NoError(c.Use(s.Ctx, c.linkTo(to)))
		s.NoError(nic.Announce(c.ns, c.linkTo(to), c.mac))
	}
}

// migrate calls meanwhile just before the handover.
func (s *migrationSite) migrate(from, to string, meanwhile func(), cards ...*card) {
	s.T.Helper()
	s.plug(to, cards...)
	s.settle()
	meanwhile()
	s.handOver(to, cards...)
	s.settle()
	s.unplug(from, cards...)
}

// session has both ends of a connection. It has no keepalives, which would restore a lost entry.
type session struct{ client, server net.Conn }

// tell sends a line, and waits for it at the other end.
func tell(from, to net.Conn, line string) error {
	_, writeErr := io.WriteString(from, line+"\r\n")
	deadlineErr := to.SetReadDeadline(time.Now().Add(5 * time.Second))
	_, readErr := io.ReadFull(to, make([]byte, len(line)+2))
	return errors.Join(writeErr, deadlineErr, readErr)
}

func (s *migrationSite) dial(c *card, local net.Addr, to netip.AddrPort) (conn net.Conn) {
	s.T.Helper()
	s.NoError(c.ns.Do(func() (err error) {
		conn, err = (&net.Dialer{LocalAddr: local, KeepAlive: -1, Timeout: timeout}).Dial(local.Network(), to.String())
		return err
	}))
	s.T.Cleanup(func() { conn.Close() })
	return conn
}

func (s *migrationSite) openTCP(f model.Family, client *card, from int, server *card, to int) (x session) {
	s.T.Helper()
	var listener net.Listener
	s.NoError(server.ns.Bind(func() (err error) {
		listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(s.Ctx, "tcp", server.at(f, to).String())
		return err
	}))
	defer listener.Close()
	x.client = s.dial(client, net.TCPAddrFromAddrPort(client.at(f, from)), server.at(f, to))
	var err error
	x.server, err = listener.Accept()
	s.NoError(err)
	s.T.Cleanup(func() { x.server.Close() })
	return x
}

// openAll opens TCP and UDP in both families.
func (s *migrationSite) openAll(client *card, from int, server *card, to int) (all []session) {
	s.T.Helper()
	for _, f := range model.Families {
		udp := session{
			client: s.dial(client, net.UDPAddrFromAddrPort(client.at(f, from)), server.at(f, to)),
			server: s.dial(server, net.UDPAddrFromAddrPort(server.at(f, to)), client.at(f, from)),
		}
		all = append(all, s.openTCP(f, client, from, server, to), udp)
	}
	s.clientsSpeakFirst(all)
	return all
}

func (s *migrationSite) clientsSpeakFirst(sessions []session) {
	s.T.Helper()
	for _, x := range sessions {
		s.NoError(tell(x.client, x.server, "request"))
		s.NoError(tell(x.server, x.client, "response"))
	}
}

func (s *migrationSite) serversSpeakFirst(sessions []session) {
	s.T.Helper()
	for _, x := range sessions {
		s.NoError(tell(x.server, x.client, "event"))
		s.NoError(tell(x.client, x.server, "confirmation"))
	}
}
