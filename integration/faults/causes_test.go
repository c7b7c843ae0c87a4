package faults

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/northbound/api"
)

// plantedFault is a fault and the problems that kvnet check must report for it.
type plantedFault struct {
	name  string
	short bool
	live  bool // it takes test packets to find it, or they could find its symptoms
	// plant gets the gateway of overlayVM's router. The cleanups of the test undo it.
	plant func(s linkSite, active string)
	// want has a line with a pattern for each problem. ACTIVE and STANDBY stand for the gateways.
	want string
}

var plantedFaults = []plantedFault{
	{name: "an exhausted pool", short: true, want: `network small: its address pool .* is exhausted.*ipPool`, plant: func(s linkSite, _ string) {
		s.addObject("network", "small", testbed.Network{ID: "small", CIDR: "192.168.50.0/24", PoolEnd: 11}.Body())
		for _, mac := range []string{"fa:16:3e:00:02:01", "fa:16:3e:00:02:02"} {
			s.addObject("port", mac, testbed.PortBody(mac, "small", mac, "auto", "", "open"))
		}
	}},
	{name: "a missing network", short: true, want: `network nowhere: it does not exist \| router a, router b`, plant: func(s linkSite, _ string) {
		s.addObject("router", "a", testbed.RouterBody("a", "fa:00:00:00:02:01", "nowhere", "172.17.0.2"))
		s.addObject("router", "b", testbed.RouterBody("b", "fa:00:00:00:02:02", "nowhere", "172.17.0.3"))
	}},
	{name: "a duplicate external address", want: `router twin: .*the older router r-overlay has.*correct external.ip`, plant: func(s linkSite, _ string) {
		s.WithConflicts().Add("router", "twin", testbed.RouterBody("twin", "fa:00:00:00:02:01", testbed.External.ID, "172.16.0.101"))
	}},
	{name: "a wrong upstream address", want: `upstream router 172.16.0.9 does not respond to ARP \| router lost .*peerRouter.ip`, plant: func(s linkSite, _ string) {
		body := testbed.RouterBody("lost", "fa:00:00:00:02:01", testbed.External.ID, "172.16.0.120")
		body["peerRouter"] = testbed.Object{"ip": "172.16.0.9"}
		s.addObject("router", "lost", body)
	}},
	{name: "a wrong VLAN tag", want: `VM provider.: the port has VLAN tag 141, but network provider is VLAN 140`, plant: func(s linkSite, _ string) {
		s.NoError(s.Node("w1").Vsctl(s.Ctx, "set", "port", "tap-provider", "tag=141"))
		s.T.Cleanup(func() { s.NoError(s.Node("w1").Vsctl(s.Ctx, "set", "port", "tap-provider", "tag=140")) })
	}},
	{name: "a VM's link down", want: `VM overlay.: its link is down \| member 192.168.30.11 of load balancer web`, plant: func(s linkSite, _ string) {
		s.change(s.Node("w1").NS, "ip link set tap-overlay down", "ip link set tap-overlay up")
	}},
	{name: "a dead member", want: `loadbalancer web: member 192.168.30.11 is DOWN`, plant: func(s linkSite, _ string) {
		s.change(s.Lab.Host(overlayNetwork.ID).NS, "sysctl net.ipv4.icmp_echo_ignore_all=1", "sysctl net.ipv4.icmp_echo_ignore_all=0")
	}},
	{name: "a worker's dead uplink", live: true, want: `node w1: interface eth1 to physical network flt is down \| VM provider`,
		plant: func(s linkSite, _ string) { s.breakLink("w1", lab.SegmentProvider, "down") }},
	{name: "a VLAN that a switch port drops", live: true, want: `w1: the physical network does not carry VLAN 140.*network provider`,
		plant: func(s linkSite, _ string) { s.breakLink("w1", lab.SegmentProvider, "nomaster") }},
	{name: "a gateway's dead uplink", want: `node ACTIVE: interface eth2 to physical network external is down.*r-overlay moved to STANDBY`,
		plant: func(s linkSite, active string) { s.breakLink(active, lab.SegmentExternal, "down") }},
	{name: "a wrong MTU of a link", live: true, want: `node w2: the underlay MTU is too small.*1350 bytes pass \| network overlay.*mtu 1450`, plant: func(s linkSite, _ string) {
		s.setLink("w2", lab.SegmentTunnels, "mtu", "1420")
		s.T.Cleanup(func() { s.setLink("w2", lab.SegmentTunnels, "mtu", "1500") })
	}},
	{name: "an uplink that passes nothing", want: `node ACTIVE: upstream router \S+ does not respond to it.*r-overlay moved to STANDBY.*eth2`,
		plant: func(s linkSite, active string) { s.breakLink(active, lab.SegmentExternal, "nomaster") }},
	{name: "a wrong MTU of a network", live: true, want: `all nodes: the underlay MTU is too small.*1450 bytes pass \| network wide \|`, plant: func(s linkSite, _ string) {
		s.addObject("network", "wide", testbed.Network{ID: "wide", CIDR: "192.168.50.0/24", Type: overlayNetwork.Type, Segment: 5002}.Body())
	}},
	{name: "a blocked tunnel port", live: true, want: `node ACTIVE: VXLAN .UDP port 4789. is blocked.*network overlay.*r-overlay moved to STANDBY`,
		plant: func(s linkSite, active string) { s.block(active, lab.SegmentTunnels, "udp dport 4789") }},
	{name: "a blocked OpenFlow port", want: `node w2: .*cannot reach the servers: no OpenFlow response from br-int.*br-tun`, plant: func(s linkSite, _ string) {
		s.change(s.Node("w2").NS, "nft 'add table inet f; add chain inet f out { type filter hook output priority 0; }; add rule inet f out tcp dport 6653 drop'",
			"nft delete table inet f")
	}},
	{name: "a gateway's dead switch", short: true, want: `node ACTIVE: ovs-vswitchd is down.*r-overlay moved to STANDBY`, plant: linkSite.killSwitch},
	{name: "a worker's dead switch", want: `node w1: ovs-vswitchd is down.*VM overlay, VM provider`,
		plant: func(s linkSite, _ string) { s.killSwitch("w1") }},
	{name: "a dead host", live: true, want: `node w2: the host or its Open vSwitch is down or unreachable`, plant: func(s linkSite, _ string) {
		s.killSwitch("w2")
		s.NoError(s.Node("w2").KillDatabase())
		s.T.Cleanup(func() { s.NoError(s.Node("w2").StartDatabase(s.Ctx)) })
	}},
	{name: "two independent faults", want: "node w1: interface eth1 .* is down\nnode w2: ovs-vswitchd is down", plant: func(s linkSite, _ string) {
		s.breakLink("w1", lab.SegmentProvider, "down")
		s.killSwitch("w2")
	}},
	{name: "a missing gateway", want: `no gateway node is available \| .*load balancer web, router new.*enableGateway`, plant: func(s linkSite, _ string) {
		for _, gateway := range s.GatewayNodes() {
			s.Must(s.Ctx, http.MethodDelete, server.NodePath+"/"+gateway, nil)
		}
		s.T.Cleanup(func() { s.WriteNodes(s.Ctx) })
		s.addObject("router", "new", testbed.RouterBody("new", "fa:00:00:00:02:01", testbed.External.ID, "172.16.0.120"))
	}},
	{name: "a dead upstream router", want: `network external: upstream router \S+ does not respond to ARP \| router r-overlay, router r-provider`, plant: func(s linkSite, _ string) {
		s.change(s.Lab.Host(lab.External).NS, "ip link set eth0 arp off", "ip link set eth0 arp on")
	}},
}

func TestEachFaultIsOneProblemThatNamesItsCause(t *testing.T) {
	testenv.Alone(t)
	site := newLinkSite(t, 2, 0, overlayVM, providerVM)
	for _, v := range []routedVM{overlayVM, providerVM} {
		site.NoError(site.Node("w1").Vsctl(site.Ctx, "set", "interface", "tap-"+v.network.ID, fmt.Sprintf("external_ids:attached-mac=fa:16:3e:00:01:%02x", v.number)))
	}
	// These fail with the router, its gateway and the VM, and must not become problems of their own.
	member := overlayNetwork.Address(11).String()
	site.Create(site.Ctx, "loadbalancer", testbed.Object{"name": "web", "networkId": overlayNetwork.ID, "vip": "192.168.30.100", "members": []string{member},
		"rules": []testbed.Object{{"protocol": "ICMP"}}, "healthCheck": testbed.Object{"type": "PING", "interval": 1, "unhealthyAfter": 2, "healthyAfter": 1}})
	site.Create(site.Ctx, "floating-ip", testbed.Object{"id": "public", "routerName": overlayVM.router, "networkName": testbed.External.ID,
		"floatingIp": "172.16.0.150", "fixedIp": member, "vmName": overlayNetwork.ID})
	for _, f := range plantedFaults {
		t.Run(f.name, func(t *testing.T) {
			harness.LongUnless(t, f.short)
			s := site.in(t)
			s.waitRepaired()
			s.waitProblems(false)
			active, standby := s.gateways(overlayVM)
			f.plant(s, active)
			s.waitProblems(f.live, strings.Split(strings.NewReplacer("ACTIVE", active, "STANDBY", standby).Replace(f.want), "\n")...)
		})
	}
}

// waitProblems waits until kvnet check reports exactly one problem for each pattern, none with a datapath id.
func (s linkSite) waitProblems(live bool, patterns ...string) {
	s.T.Helper()
	method := http.MethodGet
	if live {
		method = http.MethodPost
	}
	var report api.Checkup
	lastMismatch := time.Now()
	s.Eventually(fmt.Sprintf("the problems %q", patterns), func() error {
		_, body, err := s.Server.Do(s.Ctx, method, "/kvnet/v1/check", nil)
		if err != nil {
			return err
		}
		report = api.Checkup{}
		if err := json.Unmarshal(body, &report); err != nil {
			return err
		}
		problems := slices.DeleteFunc(slices.Clone(report.Findings), func(f api.Finding) bool { return f.Severity != api.SeverityProblem })
		if report.Time.IsZero() || !slices.EqualFunc(problems, patterns, func(f api.Finding, pattern string) bool {
			return regexp.MustCompile(pattern).MatchString(findingText(f)) && !strings.Contains(findingText(f), "of:0")
		}) {
			lastMismatch = time.Now()
			return fmt.Errorf("it reports %s", body)
		}
		if len(patterns) > 0 && !testing.Short() && time.Since(lastMismatch) < longerThanAnyReaction {
			return fmt.Errorf("symptoms may still follow %s", body)
		}
		return nil
	})
	for _, f := range report.Findings {
		if len(patterns) > 0 && f.Severity != api.SeveritySkipped {
			s.T.Log(f.Severity, findingText(f))
		}
	}
}

func findingText(f api.Finding) string {
	return fmt.Sprintf("%s: %s | %s | %s | %s", f.Subject, f.Found, f.Affects, f.Action, f.Cure)
}

func (s linkSite) addObject(kind, key string, body testbed.Object) {
	s.Create(s.Ctx, kind, body)
	s.T.Cleanup(func() { s.Must(s.Ctx, http.MethodDelete, server.NetworkingPath+"/"+kind+"/"+key, nil) })
}

func (s linkSite) breakLink(node, segment, how string) {
	s.setLink(node, segment, how)
	s.T.Cleanup(func() { s.repair(node, segment) })
}

func (s linkSite) killSwitch(node string) {
	s.NoError(s.Node(node).KillSwitch())
	s.T.Cleanup(func() { s.NoError(s.Node(node).StartSwitch(s.Ctx)) })
}

// change runs a script in a network namespace, and another when the test ends.
func (s linkSite) change(ns *netns.NS, do, undo string) {
	run := func(script string) {
		if out, err := ns.Command(s.Ctx, "sh", "-ec", script).CombinedOutput(); err != nil {
			s.T.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	run(do)
	s.T.Cleanup(func() { run(undo) })
}

// block makes the physical switch drop the packets from a node that match an nftables expression.
func (s linkSite) block(node, segment, match string) {
	ns, port := s.SegmentPort(node, segment)
	s.change(ns, fmt.Sprintf("nft 'add table netdev f; add chain netdev f in { type filter hook ingress device %q priority 0; }; add rule netdev f in %s drop'", port, match),
		"nft delete table netdev f")
}
