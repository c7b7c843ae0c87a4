package kubernetes

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// podTeamObjects admits all traffic, so that only routes and members decide.
const podTeamObjects = `---
{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: app}, spec: {cidr: 10.10.0.0/24, cidr6: "fd00:10::/64", namespaceSelector: {}}}
---
{apiVersion: kvnet.io/v1alpha1, kind: Router, metadata: {name: edge}, spec: {networks: [app]}}
---
{apiVersion: kvnet.io/v1alpha1, kind: SecurityGroup, metadata: {name: open}, spec: {vmSelector: {}, ipFamilies: [IPv4, IPv6], ingress: [{}]}}`

// podTeam is a namespace with podTeamObjects.
type podTeam struct {
	tenant
	lab podLab
}

func (l podLab) addOpenTeam(namespace string) podTeam {
	l.must(l.t, l.ctx, "kubectl create namespace "+namespace)
	n := podTeam{tenant{l.Cluster, l.t, l.ctx, namespace}, l}
	n.apply(podTeamObjects)
	n.kubectl("wait --timeout 2m --for condition=Ready knet/app krouter/edge")
	return n
}

func (n podTeam) runPod(name, network string) *labPod {
	return n.lab.runPod(n.namespace, name, "w1", network, podTemplate(name, network, ""))
}

func (n podTeam) createPod(name, network string, template kubevirt.Object) *labPod {
	p, err := n.lab.createPod(n.namespace, name, "w1", network, template)
	requireNil(n.t, err)
	return p
}

// member is a pod that echoes TCP and UDP at its named ports.
type member struct {
	*labPod
	port uint16
	// tcp has a service for each family.
	tcp []*probe.Service
}

func (n podTeam) runMember(name string, port uint16) *member {
	template := podTemplate("web", "app", "")
	template["spec"].(kubevirt.Object)["containers"].([]kubevirt.Object)[0]["ports"] = []kubevirt.Object{
		{"name": "tcp", "containerPort": port}, {"name": "udp", "containerPort": port, "protocol": "UDP"},
	}
	m := &member{labPod: n.lab.runPod(n.namespace, name, "w2", "app", template), port: port}
	m.serve()
	return m
}

func (m *member) serve() {
	m.tcp = nil
	for _, ip := range m.addresses {
		harness.ServeUDP(m.lab.t, m.NS, netip.AddrPortFrom(ip, m.port))
		m.tcp = append(m.tcp, harness.ServeTCP(m.lab.t, m.NS, netip.AddrPortFrom(ip, m.port)))
	}
}

// addService returns a VIP for each family. The Service has no health check, which would remove a member too.
func (n podTeam) addService() (vips []netip.AddrPort) {
	n.apply(`---
{apiVersion: v1, kind: Service, metadata: {name: web, annotations: {kvnet.io/health-check: "false"}},
  spec: {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, allocateLoadBalancerNodePorts: false, ipFamilyPolicy: PreferDualStack, selector: {app: web},
    ports: [{name: tcp, port: 80, targetPort: tcp}, {name: udp, port: 80, protocol: UDP, targetPort: udp}]}}`)
	n.kubectl("wait --timeout 2m --for condition=Ready service/web")
	for family := range 2 {
		n.eventually("the VIP", func() error {
			ip, err := n.Address(n.ctx, "-n "+n.namespace+" kport/web", fmt.Sprintf(".status.addresses[%d]", family))
			if err == nil {
				vips = append(vips, netip.AddrPortFrom(ip, 80))
			}
			return err
		})
	}
	return vips
}

// expectMembers waits until many clients in a row get a response, and each of the members has had one of them.
// Only TCP shows the latter, because the UDP flows of one address need not reach all members.
func (n podTeam) expectMembers(client *labPod, vips []netip.AddrPort, members ...*member) {
	n.t.Helper()
	for family, vip := range vips {
		for _, m := range members {
			n.eventually(m.Name+" serves "+vip.String(), func() error {
				before := len(m.tcp[family].Peers())
				for range 24 {
					ctx := harness.Context(n.t, silence)
					_, err := probe.AskTCP(ctx, client.NS, 0, vip)
					if err := errors.Join(err, probe.AskUDP(ctx, client.NS, 0, vip)); err != nil {
						return err
					}
				}
				if len(m.tcp[family].Peers()) == before {
					return errors.New("it has had no client")
				}
				return nil
			})
		}
	}
}

func (n podTeam) expectOutput(arguments string, parts ...string) {
	n.t.Helper()
	n.has(arguments, func() (string, error) { return n.Sh(n.ctx, "kubectl -n "+n.namespace+" "+arguments) }, parts...)
}

func (n podTeam) expectEvents(pod string, parts ...string) {
	n.t.Helper()
	n.expectOutput("get events --field-selector involvedObject.name="+pod, parts...)
}

func (n podTeam) expectResponder(from *netns.NS, addresses []netip.Addr, want string) {
	n.t.Helper()
	for _, ip := range addresses {
		testenv.Until(n.t, fmt.Sprintf("%s reaches %s at %s", from.Name, want, ip), func() bool { return askName(n.ctx, from, ip) == want })
	}
}

func (n podTeam) addAddresses(ns *netns.NS, addresses []netip.Addr) {
	for _, ip := range addresses {
		requireNil(n.t, ns.IP(n.ctx, "address", "replace", ip.String(), "dev", "lo"))
	}
}

// startWithoutMultus requires the event of a new pod. That takes as long as any other pod's would.
func (n podTeam) startWithoutMultus(name, node string) {
	p, err := n.lab.createPod(n.namespace, name, node, "app", podTemplate("web", "app", ""))
	requireNil(n.t, err)
	requireNil(n.t, p.startWithoutMultus())
	n.expectEvents(name, `no working interface "net1"`, "recreate the pod")
}

func (n podTeam) testWithoutMultus() {
	client := n.runPod("client", "app")
	intact := n.runMember("intact", 7)
	vips := n.addService()
	for _, name := range []string{"after-del", "without-del"} {
		m := n.runMember(name, 7)
		ip := m.addresses[0]
		n.expectMembers(client, vips, intact, m)
		if name == "after-del" {
			requireNil(n.t, m.detach())
		}
		requireNil(n.t, m.startWithoutMultus())
		n.expectOutput("get kport "+name+".net1", "Unbound")
		n.balancer("web", "!"+quoted(ip))
		n.expectMembers(client, vips, intact)
		n.expectEvents(name, "MissingInterface")
		n.waitCheckSays(n.ctx, n.t, name+": the pod has no working interface")

		m.mustStart()
		m.serve()
		n.expectOutput("get kport "+name+".net1", "Running", ip.String())
		n.expectMembers(client, vips, intact, m)
	}
	n.startWithoutMultus("new", "w1")
	n.expectMembers(client, vips, intact)
	n.expectEvents("intact", "!MissingInterface")
}

func (n podTeam) testRestarts() {
	client := n.runPod("client", "app")
	intact := n.runMember("intact", 7)
	broken := n.runMember("broken", 7)
	vips := n.addService()
	requireNil(n.t, broken.startWithoutMultus())
	n.expectEvents("broken", "MissingInterface")
	const versions = "get kport/broken.net1 -o 'jsonpath={..resourceVersion}'"
	before := n.kubectl(versions)
	expectNoChange := func(marker, node string) {
		n.startWithoutMultus(marker, node)
		n.balancer("web", quoted(intact.addresses[0]), "!"+quoted(broken.addresses[0]))
		n.expectEvents("intact", "!MissingInterface")
	}

	w2 := n.Node("w2")
	requireNil(n.t, w2.KillDatabase())
	n.withoutLeader(func() {})
	expectNoChange("unread", "w1")
	// The new database knows the state of no link until the switch is back.
	requireNil(n.t, errors.Join(w2.KillSwitch(), w2.StartDatabase(n.ctx)))
	expectNoChange("restarting", "w1")
	requireNil(n.t, w2.StartSwitch(n.ctx))
	harness.UseStaticTunnelRoutes(n.ctx, n.t, w2)
	expectNoChange("restarted", "w2")
	n.expectMembers(client, vips, intact)
	n.expectOutput(versions, before)
}

// remoteHosts lie behind a team's VM, and also behind the pods' default routes.
var remoteHosts = []netip.Addr{netip.MustParseAddr("172.20.0.7"), netip.MustParseAddr("2001:db8:20::7")}

func (n podTeam) startVPN() *workload {
	vpn := &workload{team: n.tenant, name: "vpn", role: "vpn", network: "app", node: "w2", allowed: remoteHosts}
	n.lab.startVM(vpn, "10.10.0.50")
	// A simulated guest has no link-local address, from which it would look up the client of a remote host.
	requireNil(n.t, vpn.ns.IP(n.ctx, "address", "add", "fe80::50/64", "dev", "eth0", "nodad"))
	n.addAddresses(vpn.ns, remoteHosts)
	n.addAddresses(n.lab.network, remoteHosts)
	return vpn
}

func (n podTeam) routeTo(vpn *workload, destination4, destination6 string) {
	n.kubectl(fmt.Sprintf(`patch krouter edge --type merge -p '{"spec":{"routes":[{"destination":%q,"nextHop":%q},{"destination":%q,"nextHop":%q}]}}'`,
		destination4, vpn.addresses[0], destination6, vpn.addresses[1]))
	n.stored("/router/"+n.namespace+"%2Fedge", `"`+destination6+`"`)
}

func (n podTeam) runPodWithStaticRoutes(name, network string) *labPod {
	template := podTemplate(name, network, "")
	template["metadata"].(kubevirt.Object)["annotations"].(kubevirt.Object)["kvnet.io/static-routes"] = "true"
	return n.lab.runPod(n.namespace, name, "w1", network, template)
}

func (n podTeam) testStaticRoutes() {
	vpn := n.startVPN()
	manual := n.runPod("manual", "app")
	requireNil(n.t, manual.NS.Command(n.ctx, "sh", "-ec", fmt.Sprintf(`ip route add 172.20.0.0/24 via %s; ip rule add to 172.20.0.0/24 lookup main
		ip route add 2001:db8:20::/64 via %s; ip -6 rule add to 2001:db8:20::/64 lookup main`, vpn.addresses[0], vpn.addresses[1])).Run())
	n.expectResponder(manual.NS, remoteHosts, vpn.String())

	n.routeTo(vpn, "172.20.0.0/24", "2001:db8:20::/64")
	asks := n.runPodWithStaticRoutes("asks", "app")
	n.expectResponder(asks.NS, remoteHosts, vpn.String())
	n.expectResponder(asks.NS, clusterIPs, "cluster")
	n.expectResponder(n.runPod("plain", "app").NS, remoteHosts, "cluster")
	guest := n.lab.addOpenTeam(n.namespace+"-guest").runPodWithStaticRoutes("guest", n.namespace+"/app")
	n.expectResponder(guest.NS, remoteHosts, "cluster")
}

func (n podTeam) testDefaultRoutes() {
	vpn := n.startVPN()
	n.routeTo(vpn, "0.0.0.0/0", "::/0")
	n.expectResponder(n.runPodWithStaticRoutes("asks", "app").NS, remoteHosts, "cluster")
	n.expectEvents("asks", "::/0, which is a default route")

	n.lab.ipv4Only = true
	n.expectResponder(n.runPod("own", "app").NS, remoteHosts[1:], vpn.String())
	guest := n.lab.addOpenTeam(n.namespace+"-guest").runPod("guest", n.namespace+"/app")
	n.expectResponder(guest.NS, vpn.addresses, vpn.String())
	n.expectResponder(guest.NS, remoteHosts[:1], "cluster")
	_, err := guest.NS.Dial(harness.Context(n.t, silence), "tcp", netip.AddrPortFrom(remoteHosts[1], oraclePort).String())
	if !errors.Is(err, syscall.ENETUNREACH) {
		n.t.Errorf("a pod in another team's Network connects to %s: got %v, want no route", remoteHosts[1], err)
	}
}

func (n podTeam) testHiddenPods() {
	n.kubectl(`patch node w2 -p '{"spec":{"podCIDR":"10.245.2.0/24","podCIDRs":["10.245.2.0/24","fd00:245:2::/64"]}}'`)
	earlier := n.runPod("earlier", "app")
	n.apply(`---
{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: clash}, spec: {cidr: 10.245.2.0/24, cidr6: "fd00:245:2::/64"}}
---
{apiVersion: kvnet.io/v1alpha1, kind: Router, metadata: {name: edge}, spec: {networks: [app, clash]}}`)
	n.stored("/router/"+n.namespace+"%2Fedge", "/clash")
	// A pod of w2 has the same addresses as this one.
	double := n.runPod("double", "clash")
	serveName(n.t, double.NS, "double")
	n.addAddresses(n.lab.network, double.addresses)
	for _, p := range []*labPod{n.runPod("inside", "clash"), n.runPod("beside", "app")} {
		n.expectResponder(p.NS, double.addresses, "double")
		n.expectEvents(p.Name, "10.245.2.0/24 overlaps the podCIDR of node w2", "fd00:245:2::/64 overlaps")
	}
	n.expectResponder(earlier.NS, double.addresses, "cluster")
	n.expectEvents("earlier", "!PodRangeOverlap")
}

func (n podTeam) testMistakes() {
	n.createPod("typo", "app", podTemplate("web", `[{"name": "app", "ip": "10.10.0.9"}]`, "")).mustStart()
	n.expectEvents("typo", "did you mean ips?")

	n.apply("---\n{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: pods}, spec: {cidr: 10.244.7.0/24}}")
	refuse := func(p *labPod, why, found string) {
		testenv.Until(n.t, "the refusal of "+p.Name, func() bool { return strings.Contains(fmt.Sprint(p.start()), why) })
		n.waitCheckSays(n.ctx, n.t, found)
	}
	refuse(n.createPod("outside", "app", podTemplate("web", "app", "10.9.0.1")), "not a host address", `"net1" is refused: its address 10.9.0.1`)
	refuse(n.createPod("overlaps", "pods", podTemplate("web", "pods", "")), "overlaps 10.244", "describe pod overlaps")
}

func (n podTeam) testRollingUpdate() {
	const clientPort = 4000
	client := n.runPod("client", "app")
	// Of two pods from the same second, the one with the later name is the newer.
	old := n.runMember("v1", 7)
	vips := n.addService()
	n.expectMembers(client, vips, old)
	var connections []*probe.Connection
	for _, vip := range vips {
		ctx := harness.Context(n.t, limit)
		_, err := probe.AskTCP(ctx, old.NS, 0, vip)
		requireNil(n.t, err)
		requireNil(n.t, probe.AskUDP(ctx, client.NS, clientPort, vip))
		c, err := probe.OpenTCP(ctx, client.NS, vip)
		requireNil(n.t, err)
		n.t.Cleanup(func() { _ = c.Close() })
		connections = append(connections, c)
	}

	next := n.runMember("v2", 9)
	n.balancer("web", "!"+quoted(old.addresses[0]))
	n.expectMembers(client, vips, next)
	for _, c := range connections {
		requireNil(n.t, c.Echo("after the port has changed its number", limit))
	}
	requireNil(n.t, old.complete())
	for _, vip := range vips {
		requireNil(n.t, probe.AskUDP(harness.Context(n.t, limit), client.NS, clientPort, vip))
	}
}

func (n podTeam) testEndOfPods() {
	client := n.lab.runPod(n.namespace, "client", "w1", "app", podTemplate("client", "app", "10.10.0.8"))
	for _, name := range []string{"first", "second"} {
		p := n.lab.runPod(n.namespace, name, "w2", "app", podTemplate("web", "app", "10.10.0.9"))
		serveName(n.t, p.NS, name)
		n.expectResponder(client.NS, p.addresses, name)
		requireNil(n.t, p.complete())
		n.stored("/port", "!pod:"+name)
	}
	n.kubectl("delete krouter/edge knet/app")
	n.stored("/port", `!"`+n.namespace+`/app"`)
	n.expectResponder(client.NS, clusterIPs, "cluster")
	requireNil(n.t, client.complete())
}

func TestAPodsNetworkIsWhatItsStatusSays(t *testing.T) {
	ctx := harness.Context(t, 30*time.Minute)
	l := startPodCluster(ctx, t).attachPods(ctx, t)
	serveName(t, l.network, "cluster")
	for _, c := range []struct {
		namespace string
		test      func(podTeam)
	}{
		{"without-multus", podTeam.testWithoutMultus},
		{"static-routes", podTeam.testStaticRoutes},
		{"default-routes", podTeam.testDefaultRoutes},
		{"hidden-pods", podTeam.testHiddenPods},
		{"mistakes", podTeam.testMistakes},
		{"rolling-update", podTeam.testRollingUpdate},
		{"end-of-pods", podTeam.testEndOfPods},
		{"restarts", podTeam.testRestarts},
	} {
		t.Run(c.namespace, func(t *testing.T) {
			l.t = t
			c.test(l.addOpenTeam(c.namespace))
		})
	}
}
