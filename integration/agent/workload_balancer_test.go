package agent

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/workload"
	"kvnet/integration/netns"
	"kvnet/northbound/api"
)

// sharedPortOptions describe how clients reach one port of web by every path at once, from the same source ports.
type sharedPortOptions struct {
	preserveClientAddress bool
	// oldest says which path of a client opens first. Web sees its ports unchanged, and those of the others remapped.
	oldest int
	// keepsRemapped leaves connections open on the other paths too. Otherwise each check opens new ones there.
	keepsRemapped bool
}

func keepRemapped(l *siteLayout) { l.sharedPort.keepsRemapped = true }

// remappedMemberMigrates lets only web migrate, away from the client in its network.
func remappedMemberMigrates(l *siteLayout) {
	keepRemapped(l)
	l.workers["consumer"] = l.workers["web"]
	l.mobile = [2][]string{{"web"}}
}

func (s *workloadSite) addOneSourcePort(d disturbance) {
	s.T.Helper()
	options := s.layout.sharedPort
	inside, outside := []netip.Addr{s.web.ip}, []netip.Addr{webFloatingIP}
	for i := range 2 {
		vip, public := appNetwork.Address(203+i), testbed.External.Address(14+i)
		s.Create(s.Ctx, "loadbalancer", testbed.Object{
			"name": fmt.Sprint("one-port", i), "networkId": appNetwork.ID, "vip": vip, "vip6": "auto", "members": []netip.Addr{s.web.ip},
			"rules":                 []testbed.Object{{"protocol": "TCP", "portRangeMin": portShared, "portRangeMax": portShared}},
			"preserveClientAddress": options.preserveClientAddress,
		})
		s.Create(s.Ctx, "floating-ip", workloadFloatingIP(public, vip))
		inside, outside = append(inside, vip), append(outside, public)
	}
	inside6 := []netip.Addr{twin(inside[0]), twin(inside[1]), twin(inside[2])}

	// The oldest path has a busy connection on each port that a check uses.
	oldest := slices.Repeat([]workload.Kind{workload.Echo, workload.Push}, len(d.steps)/2+1)
	later := []workload.Kind{workload.Connect}
	if options.keepsRemapped {
		later = []workload.Kind{workload.ClientFirst, workload.ServerFirst}
	}
	// Gateways give their clients one address, so each client has ports of its own.
	for i, client := range []*netns.NS{s.consumer.NS, s.database.NS, s.upstream} {
		families := [][]netip.Addr{inside, inside6}
		if client == s.upstream {
			families[0] = outside
		}
		for _, addresses := range families {
			for j := range addresses {
				to := addresses[(options.oldest+j)%len(addresses)]
				p := s.path(directRoute(fmt.Sprintf("one source port of %s to %s", client.Name, to), client, to, s.web.NS), portShared, later...)
				if j == 0 {
					p.Kinds = oldest
				}
				if !d.released { // v0.11.0 ends the older connection
					p.FirstSourcePort = uint16(20000 + 1000*i)
				}
				s.addedPaths = append(s.addedPaths, p)
			}
		}
	}
}

var stoppingVIP = appNetwork.Address(205)

func withStoppingMember(l *siteLayout) { l.workers["stopping"] = w1 }

// addStoppingMember adds a load balancer with a member of its own, if the layout has that VM.
func (s *workloadSite) addStoppingMember() {
	s.T.Helper()
	if _, ok := s.layout.workers["stopping"]; !ok {
		return
	}
	s.members["stopping"] = []*workloadVM{s.addVM("stopping", appNetwork, 17)}
	s.layout.balancers["stopping"] = s.layout.balancers["web"]
	s.addBalancer("stopping", appNetwork, stoppingVIP)
	for _, client := range []*netns.NS{s.consumer.NS, s.database.NS} {
		r := s.balancedRoute("stopping member of "+client.Name, client, stoppingVIP, "stopping")
		s.addedPaths = append(s.addedPaths, s.path(r, portBalanced, workload.Orphaned), s.path(s.inIPv6(r), portBalanced, workload.Orphaned))
	}
	r := s.inIPv6(s.balancedRoute("stopping member from outside", s.upstream, stoppingVIP, "stopping"))
	s.addedPaths = append(s.addedPaths, s.path(r, portBalanced, workload.Orphaned))
}

// stopMemberAfterDrain leaves connections of which the new gateway has seen no packet.
func stopMemberAfterDrain(s *workloadSite) {
	vm := s.members["stopping"][0]
	s.members["stopping"] = append(s.members["stopping"], s.web)
	s.Update("loadbalancer", "stopping", s.balancerBody("stopping", appNetwork, stoppingVIP))
	drainGateway(s)
	s.NoError(vm.Unplug(s.Ctx, s.Node(vm.worker)))
	s.settle()
}

// balancerEdits have another value for each field of web's load balancer.
var balancerEdits = map[string]func(s *workloadSite, body testbed.Object){
	"description": func(_ *workloadSite, body testbed.Object) { body["description"] = "edited" },
	"members": func(s *workloadSite, body testbed.Object) {
		members, _ := body["members"].([]netip.Addr)
		body["members"] = append(members, appNetwork.Address(99)) // its VM is yet to come
	},
	"rules": func(s *workloadSite, body testbed.Object) {
		body["rules"] = append(s.balancerRules("web"), testbed.Object{"protocol": "TCP", "portRangeMin": 8000, "portRangeMax": 8100})
	},
	"sessionAffinity": func(_ *workloadSite, body testbed.Object) { toggle(body, "sessionAffinity", 600) },
	"healthCheck": func(_ *workloadSite, body testbed.Object) {
		toggle(body, "healthCheck", testbed.Object{"type": "TCP", "interval": 2})
	},
	"sourceRanges": func(_ *workloadSite, body testbed.Object) {
		body["sourceRanges"] = []string{"10.0.0.0/8", testbed.External.CIDR, "2001:db8::/32"}
	},
	"preserveClientAddress": func(s *workloadSite, body testbed.Object) {
		body["preserveClientAddress"] = !s.layout.balancers["web"].preserveClientAddress
	},
}

func toggle[T any](body testbed.Object, field string, value T) {
	if _, ok := body[field]; ok {
		delete(body, field)
	} else {
		body[field] = value
	}
}

func editEachField(s *workloadSite) {
	body := s.balancerBody("web", appNetwork, webVIP)
	for _, field := range slices.Sorted(maps.Keys(balancerEdits)) {
		balancerEdits[field](s, body)
		s.Update("loadbalancer", "web", body)
		s.settle()
	}
}

func withPreservedClients(preserved bool) func(*siteLayout) {
	return func(l *siteLayout) {
		options := l.balancers["web"]
		options.preserveClientAddress = preserved
		l.balancers["web"] = options
	}
}

func TestTheWorkloadEditsEachFieldOfALoadBalancer(t *testing.T) {
	identity := []string{"name", "networkId", "vip", "vip6", "derivedIp6"}
	for f := range reflect.TypeFor[api.LoadBalancer]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && f.Tag.Get("read") != "-" && !slices.Contains(identity, name) && balancerEdits[name] == nil {
			t.Errorf("balancerEdits lacks %s", name)
		}
	}
}
