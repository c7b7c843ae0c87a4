package kubernetes

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

var upstreamMAC = model.MAC{0x52, 0x54, 0, 0, 0, 1}

// Red creates, changes and deletes objects with blue's names, addresses and MACs. Blue's stored objects are
// never written, its rules stay, and no other rule has the match of one of them.
func TestNothingThatOneTeamDoesAffectsAnother(t *testing.T) {
	l := newTeamLab(t)
	l.inputs.Legacy = source.LegacyNamespaces{"kvnet"}
	l.apply("", teamYAML(team.KindProviderNetwork, "lan", `{physicalNetwork: external, vlan: 7, cidr: 192.168.7.0/24, pool: {start: 192.168.7.2, end: 192.168.7.254}, namespaceSelector: {},
	  grantedAddresses: [192.168.7.0/24, 10.0.0.0/8], grantedMacs: [{start: "00:00:5e:00:01:00", end: "00:00:5e:00:01:ff"}]}`),
		strings.Replace(example(t, "provider-network.yaml"), "physicalNetwork: outside", "physicalNetwork: external", 1))
	for _, node := range recorded(t, "nodes.yaml") {
		l.set(node)
	}
	l.populate("blue", 1)
	l.apply("blue", instanceYAML("printer", "lan", "02:00:00:00:01:04", true,
		webLabel+`, annotations: {interfaces: '[{"network":"lan","allowedAddresses":["10.77.0.0/24","192.168.7.250"],`+virtualMAC+`}]'}`))
	l.wantGrants("blue", "printer", "["+vrrpMAC+"] [10.77.0.0/24 192.168.7.250/32]", "")
	objects, shared, rules, step := l.dump("blue"), l.dump(""), l.rulesOfBlue(t), l.hostileStep()
	if len(rules) < 100 {
		t.Fatalf("blue has only %d rules", len(rules))
	}
	const steps = 16
	rapid.Check(t, func(r *rapid.T) {
		if rapid.IntRange(0, 3).Draw(r, "start from the example") == 3 {
			l.populate("red", 2)
		}
		defer l.empty("red")
		for range steps {
			step(r)
			l.requireOwnGrants(r, l.port("blue", "printer"))
			if got := l.dump("blue"); !maps.Equal(got, objects) || !maps.Equal(l.dump(""), shared) {
				r.Fatalf("blue or the cluster has changed:\n got %v\nwant %v", got, objects)
			}
		}
		l.retryPorts()
		before := l.dump("red")
		if l.restart() > 0 {
			after := l.dump("red")
			maps.DeleteFunc(after, func(key, object string) bool { return before[key] == object })
			r.Fatalf("a change was missed: a new leader writes %v", after)
		}
		for key, object := range l.dump("red") {
			if strings.Contains(object, `"blue/`) {
				r.Fatalf("%s refers to blue: %s", key, object)
			}
		}
		if got := l.rulesOfBlue(r); !maps.Equal(got, rules) {
			maps.DeleteFunc(got, func(rule string, _ bool) bool { return rules[rule] })
			r.Fatalf("blue's rules have changed; new are %v", got)
		}
	})
	wantEqual(t, "left of red", l.dump("red"), "map[]")
}

// requireOwnGrants fails if another port of a port's network may use its addresses or its allowed MAC.
func (l *teamLab) requireOwnGrants(t rapid.TB, own *model.Port) {
	for p := range l.db.Snapshot().PortsByNetwork(own.NetworkID) {
		overlaps := slices.ContainsFunc(own.AllowedAddresses, func(a netip.Prefix) bool {
			return a.Contains(p.IP) || slices.ContainsFunc(p.AllowedAddresses, a.Overlaps)
		})
		if p.MAC != own.MAC && (overlaps || p.Allows(own.IP) || slices.Contains(p.AllowedMACs, own.AllowedMACs[0])) {
			t.Fatalf("%s has %s, %v and %v", p.Origin.Path(), p.IP, p.AllowedAddresses, p.AllowedMACs)
		}
	}
}

// hostileStep returns a function that makes one random change in the namespace red.
func (l *teamLab) hostileStep() func(*rapid.T) {
	db := l.db.Snapshot()
	router, web, printer := db.Router("blue/edge"), l.port("blue", "web-1"), l.port("blue", "printer")
	values := map[string][]string{
		"NAME":    {"app", "db", "edge", "web", "web-1", "lan", "outside"},
		"NETWORK": {"app", "db", "lan", "outside", "blue/app", "blue/lan", "../blue/app", "kvnet.io/lan"},
		"GROUP":   {"web", "app", "blue/web", "app:ingress"},
		"VM":      {"web-1", "web-2", "printer", "blue/web-1"},
		"CIDR":    {"10.10.0.0/24", "10.20.0.0/24", "10.0.0.0/8", "203.0.113.0/24", "192.168.7.0/24", "0.0.0.0/0"},
		"MAC":     {"02:00:00:00:02:01", "02:00:00:00:02:07", web.Key(), printer.Key(), router.MAC.String(), router.SubstituteMAC().String(), upstreamMAC.String(), vrrpMAC},
		"GRANT":   {"192.168.7.250", "192.168.7.251", printer.IP.String(), "10.77.0.9", "10.0.0.0/8", "10.78.0.0/24"},
		"WIRE":    {"app", "lan"},
		"SEGMENT": {db.Network("blue/app").SegmentID, "7"},
	}
	for _, ip := range []netip.Addr{web.IP, printer.IP, printer.AllowedAddresses[1].Addr(), router.SNATIP(), router.Peer.IP, db.Network("kvnet.io/lan").GatewayIP,
		db.LoadBalancer("blue/web").VIP, db.FloatingIP("blue/web-1").FloatingIP, db.FloatingIP("blue/web:service").FloatingIP} {
		values["ADDRESS"] = append(values["ADDRESS"], ip.String())
	}
	const forged = `labels: {app: web, team: blue, kvnet.io/managed: "true"}`
	templates := []string{
		teamYAML(team.KindNetwork, "$NAME", "{cidr: $CIDR, namespaceSelector: {}}, status: {segmentID: $SEGMENT}"),
		teamYAML(team.KindRouter, "$NAME", `{networks: [app, "$NETWORK"], external: outside}, status: {mac: "$MAC", externalAddress: $ADDRESS}`),
		teamYAML(team.KindRouter, "$NAME", `{networks: [db], external: "$NETWORK", routes: [{destination: $CIDR, nextHop: $ADDRESS}]}`),
		teamYAML(team.KindFloatingIP, "$NAME", `{vm: "$VM"}, status: {externalAddress: $ADDRESS}`),
		teamYAML(team.KindFloatingIP, "$NAME", `{vm: "$VM", externalAddress: $ADDRESS}`),
		teamYAML(team.KindFloatingIP, "$NAME", `{network: "$NETWORK", address: $ADDRESS}`),
		teamYAML(team.KindSecurityGroup, "$NAME", `{vmSelector: {}, ingress: [{securityGroup: "$GROUP"}], egress: [{network: "$NETWORK"}]}`),
		serviceYAML("$NAME", `kvnet.io/network: "$NETWORK"`, "selector: {app: web}, ports: [{port: 80}], loadBalancerIP: $ADDRESS"),
		serviceYAML("$NAME", `kvnet.io/internal: "true"`, "selector: {app: web}, ports: [{port: 80}], loadBalancerIP: $ADDRESS"),
		instanceYAML("$NAME", "$NETWORK", "$MAC", true, forged),
		instanceYAML("web-1", "app", "$MAC", true, forged),
		instanceYAML("firewall", "$WIRE", "02:00:00:00:02:0a", true, forged+`, annotations: {
		  interfaces: '[{"network":"app",`+virtualMAC+`},{"network":"lan","allowedAddresses":["$GRANT"],`+virtualMAC+`}]'}`),
		instanceYAML("guest", "blue/app", "02:00:00:00:02:09", true, forged),
		instanceYAML("printer", "$NETWORK", "$MAC", true, forged+`, annotations: {securityGroups: '["$GROUP"]',
		  interfaces: '[{"network":"$NAME","ipAddress":"$ADDRESS"},{"network":"lan","ipAddress":"$ADDRESS","allowedAddresses":["$CIDR"]}]'}`),
		`{kind: NetworkAttachmentDefinition, metadata: {name: $NAME, ` + forged + `}, spec: {config: '{"type":"kvnet","name":"$NETWORK"}'}}`,
		`{kind: NetworkAttachmentDefinition, metadata: {name: $NAME, annotations: {network-config: '{"type":"VXLAN","segmentId":"$SEGMENT","mtu":1450,
		  "cidr":"10.10.0.0/24","gatewayIp":"10.10.0.1","ipPool":{"start":"10.10.0.2","end":"10.10.0.99"}}'}}, spec: {config: '{"type":"kvnet"}'}}`,
	}
	return func(r *rapid.T) {
		var present []*source.Object
		for _, k := range source.Kinds {
			present = append(present, slices.SortedFunc(slices.Values(l.latest().In(k, "red")), source.CompareAge)...)
		}
		if len(present) > 0 && rapid.IntRange(0, 3).Draw(r, "delete") == 3 {
			o := present[rapid.IntRange(0, len(present)-1).Draw(r, "object")]
			r.Log("delete", o)
			l.delete(o.Kind, o.Path())
			return
		}
		text := os.Expand(rapid.SampledFrom(templates).Draw(r, "template"), func(name string) string { return rapid.SampledFrom(values[name]).Draw(r, name) })
		l.apply("red", text)
	}
}

// rulesOfBlue computes all rules, with decisions that a leader could have made, and returns those that blue's
// objects own. It fails if another owner has other actions for the match of one.
func (l *teamLab) rulesOfBlue(t rapid.TB) map[string]bool {
	db := decided(t, l.db.Snapshot())
	ofBlue, actions, others := map[string]bool{}, map[string]string{}, map[string][]string{}
	desired.Compute(db.View.CacheFacts(), func(owner flow.Owner, set flow.Set) {
		kind, key, _ := all.ObjectOf(owner)
		o := db.Get(kind, key)
		for _, rule := range set.Rules {
			text := fmt.Sprint(rule.Switch, rule)
			match, does, _ := strings.Cut(text, "actions=")
			if o != nil && model.OriginOf(o).Namespace == "blue" {
				ofBlue[text], actions[match] = true, does
			} else if !strings.HasPrefix(does, "conjunction") { // which are merged
				others[match] = append(others[match], does)
			}
		}
	}, all.Handlers()...)
	for match, does := range actions {
		if slices.ContainsFunc(others[match], func(other string) bool { return other != does }) {
			t.Fatalf("%s: blue wants %s, and others %v", match, does, others[match])
		}
	}
	return ofBlue
}

// decided returns the wanted objects of a snapshot with every router on gw1. Numbers follow from ages.
func decided(t rapid.TB, from state.Snapshot) state.Snapshot {
	objects := []model.Object{&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}}
	for _, kind := range model.WantedKinds {
		byAge := slices.SortedFunc(from.Objects(kind), func(a, b model.Object) int { return int(a.Revisions().Created - b.Revisions().Created) })
		for i, o := range byAge {
			objects = append(objects, o)
			switch n := uint16(i + 1); o := o.(type) {
			case *model.Node:
				objects = append(objects, &model.NodeStatus{Hostname: o.Hostname, Life: o.Created, State: model.NodeComplete})
			case *model.Network:
				objects = append(objects, &model.NetworkStatus{ID: o.ID, Life: o.Created, Zone: model.ZoneNetworks + n})
			case *model.LoadBalancer:
				objects = append(objects, &model.LoadBalancerStatus{Name: o.Name, Life: o.Created, GroupID: flow.GroupIDMin + uint32(n), Members: o.Members})
			case *model.Router:
				objects = append(objects, &model.RouterStatus{Name: o.Name, Life: o.Created, Gateway: "gw1", Zone: n, PeerIP: netip.MustParseAddr("203.0.113.1"), PeerMAC: upstreamMAC})
			}
		}
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	return db.Snapshot()
}
