package agent

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/netns"
)

func tcpAndUDPRules(direction string, ports ...int) (rules []testbed.Object) {
	for _, port := range ports {
		rules = append(rules, portRule(direction, "tcp", port), portRule(direction, "udp", port))
	}
	return rules
}

// addGroup creates the security group of all VMs.
func (s *workloadSite) addGroup() {
	s.T.Helper()
	services := []int{portAllowed, portRevoked, portRevokedEgress, portBalanced, portOpening, portShared}
	ingress := tcpAndUDPRules("ingress", append(services, portTarget, portDeniedEgress)...)
	egress := tcpAndUDPRules("egress", append(services, portDenied)...)
	if s.layout.openEgress {
		egress = []testbed.Object{{"direction": "egress"}}
	}
	group := testbed.GroupBody("team", inBothFamilies(slices.Concat(ingress, egress)...)...)
	group["log"] = "Denied"
	s.Create(s.Ctx, "security-group", group)
}

func (s *workloadSite) addServices() {
	s.T.Helper()
	s.addBalancer("web", appNetwork, webVIP)
	s.addBalancer("idle", appNetwork, idleVIP)
	s.addBalancer("database", backNetwork, databaseVIP)
	s.Create(s.Ctx, "floating-ip", workloadFloatingIP(balancerFloatingIP, webVIP))
	s.Create(s.Ctx, "floating-ip", workloadFloatingIP(idleFloatingIP, idleVIP))
	ofWeb := workloadFloatingIP(webFloatingIP, s.web.ip)
	ofWeb["vmName"] = s.web.Name
	s.Create(s.Ctx, "floating-ip", ofWeb)
}

func workloadFloatingIP(floating, fixed netip.Addr) testbed.Object {
	return testbed.Object{"id": floating, "routerName": "router", "networkName": testbed.External.ID, "floatingIp": floating, "fixedIp": fixed}
}

func (s *workloadSite) addBalancer(name string, n testbed.Network, vip netip.Addr) {
	s.T.Helper()
	s.Create(s.Ctx, "loadbalancer", s.balancerBody(name, n, vip))
}

func (s *workloadSite) balancerBody(name string, n testbed.Network, vip netip.Addr) testbed.Object {
	options := s.layout.balancers[name]
	var members []netip.Addr
	for _, vm := range s.members[name] {
		members = append(members, vm.ip)
	}
	body := testbed.Object{
		"name": name, "networkId": n.ID, "vip": vip, "vip6": "auto", "members": members, "rules": s.balancerRules(name),
		"preserveClientAddress": options.preserveClientAddress,
	}
	if options.sessionAffinity {
		body["sessionAffinity"] = 600
	}
	if options.healthCheck != "" {
		body["healthCheck"] = testbed.Object{"type": options.healthCheck, "interval": 2}
	}
	return body
}

// waitMembersUp waits for the members that failed their checks before anything listened, so that the flows start
// with the load balancers' final rules.
func (s *workloadSite) waitMembersUp() {
	s.T.Helper()
	s.Eventually("all members are UP", func() error {
		for _, srv := range s.Servers {
			for _, state := range []string{"DOWN", "UNKNOWN"} {
				n, _, err := srv.Metric(s.Ctx, fmt.Sprintf("kvnet_members{state=%q}", state))
				if err != nil {
					return err
				}
				if n > 0 {
					return fmt.Errorf("%v are %s", n, state)
				}
			}
		}
		return nil
	})
	s.settle()
}

// balancerRules begin with portBalanced, because a health check takes the port of the first.
func (s *workloadSite) balancerRules(name string) (rules []testbed.Object) {
	ports := []uint16{portBalanced}
	for _, f := range s.layout.forbidden() {
		if s.route(f.route).balancer == name && !slices.Contains(ports, f.port) {
			ports = append(ports, f.port)
		}
	}
	for _, port := range ports {
		for _, protocol := range []string{"TCP", "UDP"} {
			rule := testbed.Object{"protocol": protocol, "portRangeMin": port, "portRangeMax": port}
			if port == portBalanced && s.layout.balancers[name].targetPort {
				rule["targetPort"] = portTarget
			}
			rules = append(rules, rule)
		}
	}
	return rules
}

// revoke gives a Deny only to the VMs that must stop a flow, so that the others stay without a policy.
func (s *workloadSite) revoke() {
	s.T.Helper()
	for i, f := range s.layout.revoked {
		r := s.route(f.route)
		ends := r.servers
		if f.port == portRevokedEgress {
			ends = []*netns.NS{r.client}
		}
		var ports []string
		for _, vm := range s.vms {
			if slices.Contains(ends, vm.NS) {
				ports = append(ports, vm.mac)
			}
		}
		s.Create(s.Ctx, "firewall-policy", testbed.Object{
			"name": fmt.Sprint("revoke", i), "priority": 100 + i, "action": "Deny", "ports": ports, "rules": tcpAndUDPRules(stoppedAt[f.port], int(f.port)),
		})
	}
	s.settle()
}
