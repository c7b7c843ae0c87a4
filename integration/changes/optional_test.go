package changes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"kvnet/integration/internal/dnstest"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/model"
)

// The first server of each tenant has a machine with its own MAC inside, and a pod for the cluster ingress.

const nestedHost = 200

var domains = []string{"", "internal", "lab.test"}

func (t *tenant) nestedMAC() net.HardwareAddr {
	return net.HardwareAddr{0x52, 0x54, 0, byte(t.number), 0, 1}
}

func (s *site) addNestedMachine(t *tenant) {
	s.must(t.servers[0].ns.Batch(s.ctx, fmt.Sprintf(`link add link eth0 name nested address %s type macvlan
		address add %[2]s/24 dev nested noprefixroute
		link set nested up
		rule add from %[2]s table 10
		route add %[3]s dev nested table 10
`, t.nestedMAC(), t.back.Address(nestedHost), t.back.CIDR)))
	s.must(t.servers[0].sysctl("ipv4/conf/nested/rp_filter=0", "ipv4/conf/all/arp_announce=2"))
}

func toNestedMachine(t *tenant) destination {
	return destination{"a nested machine", func(p *path) expectation {
		e := expectation{to: netip.AddrPortFrom(t.back.Address(nestedHost), directPort), port: directPort, source: p.address(), untraced: true}
		if t.nested {
			e.receivers = t.servers[:1]
		}
		return e
	}}
}

func (s *site) addPod(t *tenant) {
	var err error
	t.pod, err = s.AddMobile(s.ctx, lab.HostConfig{Name: t.name + "-pod", MAC: model.ResponderMAC.String(), Address: model.ClusterIngressSource.String() + "/30"})
	s.must(err)
	s.must(t.pod.IP(s.ctx, "neighbour", "add", model.ClusterIngressTarget.String(), "lladdr", "02:00:00:00:00:fe", "dev", "eth0"))
}

// plugPod attaches the pod of a VM beside the VM's interface.
func (s *site) plugPod(pod *lab.Mobile, node *lab.Node, vmPort string) {
	port, err := pod.PlugUnbound(s.ctx, node, lab.BrInt)
	s.must(err)
	s.must(node.Vsctl(s.ctx, "set", "interface", port, "external_ids:kvnet-cluster-ingress-of="+vmPort,
		"--", "set", "interface", vmPort, "external_ids:kvnet-cluster-ingress="+port))
	s.must(pod.Run(s.ctx, node))
}

func (s *site) changeAllowedMACs(t *tenant) string {
	return s.flip(&t.nested, t.servers[0].name+" has allowedMacs")
}

func (s *site) changeClusterIngress(t *tenant) string {
	return s.flip(&t.back.clusterIngress, t.back.ID+" has clusterIngress")
}

func (s *site) changeClusterRule(t *tenant) string {
	return s.flip(&t.admitsCluster, "the restricted group of "+t.name+" admits the cluster")
}

func (s *site) changeDomain(t *tenant) string {
	n := pick(s, t.networks())
	n.domain = pickOther(s, domains, n.domain)
	return fmt.Sprintf("%s has the dnsDomain %q", n.ID, n.domain)
}

// changeBandwidth adds, changes or removes meters. Their rates are far above the traffic.
func (s *site) changeBandwidth(t *tenant) string {
	t.kbps = pickOther(s, []int{0, 1_000_000, 2_000_000}, t.kbps)
	return fmt.Sprintf("the router, the front network and the first server of %s have a limit of %d kbit/s", t.name, t.kbps)
}

func (t *tenant) addBandwidth(body object) {
	if t.kbps != 0 {
		body["bandwidth"] = object{"ingressKbps": t.kbps, "egressKbps": t.kbps}
	}
}

// checkClusterIngress checks a new connection from the pod of each tenant.
func (s *site) checkClusterIngress(patience time.Duration) error {
	var errs []error
	for _, t := range s.tenants {
		v := t.servers[0]
		if v.deleted {
			continue
		}
		connected, err := probe.ConnectsBefore(t.pod.NS, netip.AddrPortFrom(model.ClusterIngressTarget, directPort), func() { s.overtake(patience) })
		s.must(err)
		result, _ := s.verdict(v, connection{traffic{"ingress", model.IPv4, model.ProtocolTCP}, model.ClusterIngressSource, directPort})
		if want := t.back.clusterIngress && v.restricted && t.admitsCluster && result != deny; connected != want {
			errs = append(errs, fmt.Errorf("the pod of %s connects to it: %t, want %t", v.name, connected, want))
		}
	}
	return errors.Join(errs...)
}

// checkNames lets a VM of each tenant ask for its own tenant's client and first server, and for a VM of the other tenant.
func (s *site) checkNames(patience time.Duration) error {
	var errs []error
	for i, t := range s.tenants {
		for _, v := range []*vm{t.client, t.servers[0], s.tenants[1-i].servers[0]} {
			n := v.network
			if t.back.domain == "" || n.domain != t.back.domain {
				continue // the query would be forwarded
			}
			name := v.name + "." + n.domain
			ctx, cancel := context.WithTimeout(s.ctx, patience)
			if !v.deleted && (n == t.back || n == t.front && t.front.attached && t.back.attached) {
				errs = append(errs, dnstest.Expect(ctx, t.neighbour.ns, nameServers[0], name, dns.TypeA, v.address(model.IPv4).String()))
			} else {
				errs = append(errs, dnstest.ExpectUnknown(ctx, t.neighbour.ns, nameServers[0], name, t.neighbour.name+"."+n.domain))
			}
			cancel()
		}
	}
	return errors.Join(errs...)
}
