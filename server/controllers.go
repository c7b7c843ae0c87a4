package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/hostport"
	"kvnet/model"
)

// controllers are the addresses by which switches reach the servers of the cluster:
// the controllers of the bridges that kvnet makes. They are those of all members, whether
// these are alive or not.
type controllers struct {
	method string // tcp or ssl
	port   string // of this server
	// agentPort is where every server listens for nodes with an agent.
	agentPort string
	// localOnly is the address of the plaintext listener if it is only for this machine's switch.
	localOnly string

	mu sync.Mutex
	// own is the host of this server. It is empty if only the way to a node tells it.
	own    string
	others []string // host:port
	known  bool
	// transports has the hosts whose database was reached while agents are enabled.
	transports map[netip.Addr]transport
	changed    chan struct{}
}

// newControllers takes in where this server listens for switches.
func newControllers(listen net.Addr, c *Config) *controllers {
	host, port, _ := net.SplitHostPort(listen.String())
	out := &controllers{method: "tcp", port: port, changed: make(chan struct{}), transports: map[netip.Addr]transport{}}
	if c.OpenFlowListen == "-" {
		out.method = "ssl"
	}
	if c.OpenFlowLocalOnly {
		out.localOnly = listen.String()
		host, _, _ = net.SplitHostPort(c.Agents.OpenFlowListen) // all other switches connect there
	}
	if !hostport.Unspecified(host) {
		out.own = host
	}
	return out
}

// The reasons why the bridges of a host get no controllers.
var (
	errServersUnknown = errors.New("the addresses of the servers are not known yet")
	errNeedsPlaintext = model.Misconfiguration{
		Cause:  "the node has no agent, and OpenFlow without TLS listens only on loopback",
		Remedy: "start an agent, or start the servers with --plaintext=true or --openflow-listen",
	}
	errOnlyLoopback = model.Misconfiguration{
		Cause:  "the node cannot reach the servers at a loopback address",
		Remedy: "check their --openflow-listen, --agent-openflow-listen and --openflow-advertise",
	}
)

// Controllers implements hosts.Controllers.
func (c *controllers) Controllers(host netip.Addr) ([]string, error) {
	all, err := c.candidates(host)
	if err != nil || !slices.ContainsFunc(all, isLoopbackController) || isThisMachine(host) {
		return all, err
	}
	if all = slices.DeleteFunc(all, isLoopbackController); len(all) > 0 {
		return all, nil
	}
	if c.localOnly != "" && c.phaseOf(host) == withoutAgent {
		return nil, errNeedsPlaintext
	}
	return nil, errOnlyLoopback
}

// candidates returns the controllers for the transport of a host, including those on loopback.
func (c *controllers) candidates(host netip.Addr) ([]string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := cmp.Or(c.own, sourceTo(host))
	if !c.known || own == "" {
		return nil, errServersUnknown
	}
	var all []string
	phase := c.transports[host].phase
	for _, a := range append([]string{net.JoinHostPort(own, c.port)}, c.others...) {
		if phase != withAgent && c.localOnly == "" {
			all = append(all, c.method+":"+a)
		}
		if server, _, err := net.SplitHostPort(a); phase != withoutAgent && err == nil {
			all = append(all, "ssl:"+net.JoinHostPort(server, c.agentPort))
		}
	}
	// In a cluster, a bridge that reaches only this server would be lost to the next leader.
	if phase != withAgent && c.localOnly != "" && len(c.others) == 0 {
		all = append(all, c.method+":"+c.localOnly)
	}
	if len(all) == 0 {
		return nil, errNeedsPlaintext
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func (c *controllers) phaseOf(host netip.Addr) phase {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.transports[host].phase
}

func isLoopbackController(target string) bool {
	_, address, _ := strings.Cut(target, ":")
	return hostport.OnLoopback(address)
}

// isLocalController reports whether a target has an address of this machine. On loopback it means the node's own machine.
func isLocalController(target string) bool {
	_, address, _ := strings.Cut(target, ":")
	to, err := netip.ParseAddrPort(address)
	return err == nil && !to.Addr().IsLoopback() && isThisMachine(to.Addr())
}

// isThisMachine reports whether an address is one of this network namespace.
func isThisMachine(host netip.Addr) bool {
	if host.IsLoopback() {
		return true
	}
	addresses, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(addresses, func(a net.Addr) bool {
		prefix, ok := a.(*net.IPNet)
		return ok && prefix.IP.Equal(host.AsSlice())
	})
}

// identify reports whether the target of a controller on a host names this server, or another member.
func (c *controllers) identify(target string, host netip.Addr) (own, other bool) {
	_, address, _ := strings.Cut(target, ":")
	isTarget := func(member string) bool {
		server, _, _ := net.SplitHostPort(member)
		return address == member || address == net.JoinHostPort(server, c.agentPort)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	own = address == c.localOnly || isTarget(net.JoinHostPort(cmp.Or(c.own, sourceTo(host)), c.port))
	return own, slices.ContainsFunc(c.others, isTarget)
}

// ControllersChanged implements hosts.Controllers.
func (c *controllers) ControllersChanged() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// sourceTo is this host's address on the way to another one; empty if there is no way.
func sourceTo(host netip.Addr) string {
	conn, err := net.Dial("udp", netip.AddrPortFrom(host, 9).String()) // sends nothing
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().String()
}

// Advertise says by which host switches reach this server, if the settings or the gossip
// tell.
func (c *controllers) Advertise(host string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if host != "" {
		c.own = host
	}
}

// Address is where switches reach this server, for the others; empty if that is not known.
func (c *controllers) Address() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.own == "" {
		return ""
	}
	return net.JoinHostPort(c.own, c.port)
}

// set says where switches reach the other servers.
func (c *controllers) set(others []string) {
	slices.Sort(others)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known && slices.Equal(others, c.others) {
		return
	}
	c.others, c.known = others, true
	c.notify()
}

// notify wakes the readers of ControllersChanged. The caller holds mu.
func (c *controllers) notify() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// SetMembers takes in who the members of the cluster are. One that the gossip doesn't know,
// because it failed before this server was started, is taken to listen for switches where
// its store is, at the port of this server.
func (c *controllers) SetMembers(own string, stored []store.Member, known []gossip.Member) {
	told := map[string]string{}
	for _, m := range known {
		told[m.Name] = m.Meta.OpenFlow
	}
	var others []string
	for _, m := range stored {
		if m.Name == own || m.Name == "" {
			continue
		}
		address := told[m.Name]
		if host, _, err := net.SplitHostPort(m.Address); address == "" && err == nil {
			address = net.JoinHostPort(host, c.port)
		}
		if address != "" {
			others = append(others, address)
		}
	}
	c.set(others)
}

// resolveTimeout bounds the look-up of the name by which this server is known.
const resolveTimeout = 5 * time.Second

// resolved is the address of a host name, since not every Open vSwitch can look names up.
// A name that can't be looked up here stays.
func resolved(ctx context.Context, host string) string {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return host
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(addresses) == 0 {
		return host
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses[0].Unmap().String()
}
