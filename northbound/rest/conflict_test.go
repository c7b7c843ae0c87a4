package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
)

// uncheckedStore stores an object even if it takes what another one uses, as earlier releases did.
type uncheckedStore struct{ Store }

func (s uncheckedStore) Create(ctx context.Context, o model.Object) (int64, error) {
	return s.Put(ctx, []store.Write{{New: o}})
}

func (s uncheckedStore) Update(ctx context.Context, kind model.Kind, key string, f func(model.Object) (model.Object, error)) (int64, error) {
	old, err := s.Get(ctx, kind, key)
	if err != nil {
		return 0, err
	}
	next, err := f(old)
	if err != nil {
		return 0, err
	}
	return s.Put(ctx, []store.Write{{Old: old, New: next}})
}

// storingConflicts is for tests of the warnings about stored conflicts.
func storingConflicts(c *Config) { c.Store = uncheckedStore{c.Store} }

// body returns a JSON object with the fields of base, replaced by those of changes.
func body(base string, changes ...string) string {
	fields := map[string]any{}
	for _, text := range append([]string{base}, changes...) {
		if err := json.Unmarshal([]byte("{"+text+"}"), &fields); err != nil {
			panic(err)
		}
	}
	text, _ := json.Marshal(fields)
	return string(text)
}

func subnet(id, prefix, more string) string {
	return fmt.Sprintf(`"networkId":%q,"name":%[1]q,"mtu":1450,"defaultRoute":true,"cidr":"%[2]s.0/24","gatewayIp":"%[2]s.1",`+
		`"ipPool":{"start":"%[2]s.100","end":"%[2]s.199"},%s`, id, prefix, more)
}

func tcpPorts(first, last int) string {
	return fmt.Sprintf(`"rules":[{"protocol":"TCP","portRangeMin":%d,"portRangeMax":%d}]`, first, last)
}

// twoTenants are the fields of a site's objects by path, the older ones first.
var twoTenants = [][2]string{
	{"/network/out", subnet("out", "192.0.2", `"type":"FLAT","physicalNetwork":"lan"`)},
	{"/network/office", subnet("office", "192.0.2", `"type":"FLAT","physicalNetwork":"lan"`)},
	{"/network/far", subnet("far", "192.0.2", `"type":"FLAT","physicalNetwork":"wan"`)},
	{"/network/red", subnet("red", "10.0.0", `"type":"VXLAN","segmentId":"1","cidr6":"fd00::/64"`)},
	{"/network/blue", subnet("blue", "10.0.0", `"type":"GENEVE","segmentId":"2"`)},
	{"/network/free", subnet("free", "10.9.0", `"type":"VXLAN","segmentId":"3"`)},
	{"/network/v1", subnet("v1", "10.1.0", `"type":"VLAN","physicalNetwork":"lan","segmentId":"1"`)},
	{"/network/v2", subnet("v2", "10.2.0", `"type":"VLAN","physicalNetwork":"lan","segmentId":"2"`)},
	{"/security-group/g", `"id":"g","name":"g","rules":[{"id":"a","securityGroupId":"g","direction":"ingress","protocol":"TCP"}]`},
	{"/router/red", `"name":"red","mac":"02:00:00:00:01:01","internal":["red"],"external":{"network":"out","ip":"192.0.2.2"}`},
	{"/router/blue", `"name":"blue","mac":"02:00:00:00:01:02","internal":["blue"],"external":{"network":"out","ip":"192.0.2.3"}`},
	{"/router/far", `"name":"far","mac":"02:00:00:00:01:03","external":{"network":"far","ip":"192.0.2.4"}`},
	{"/port/02:00:00:00:00:01", `"vmName":"a","networkId":"red","macAddress":"02:00:00:00:00:01","ipAddress":"10.0.0.11"`},
	{"/port/02:00:00:00:00:02", `"vmName":"b","networkId":"red","macAddress":"02:00:00:00:00:02","ipAddress":"10.0.0.12"`},
	{"/port/02:00:00:00:00:03", `"vmName":"desk","networkId":"office","macAddress":"02:00:00:00:00:03","ipAddress":"192.0.2.50"`},
	{"/loadbalancer/web", `"name":"web","networkId":"red","vip":"10.0.0.20",` + tcpPorts(80, 80)},
	{"/loadbalancer/tls", `"name":"tls","networkId":"red","vip":"10.0.0.20",` + tcpPorts(443, 443)},
	{"/loadbalancer/ssh", `"name":"ssh","networkId":"red","vip":"10.0.0.21",` + tcpPorts(22, 22)},
	{"/loadbalancer/www", `"name":"www","networkId":"red","vip":"10.0.0.22",` + tcpPorts(80, 80)},
	{"/floating-ip/a", `"id":"a","routerName":"red","networkName":"out","floatingIp":"192.0.2.11","vmName":"a","fixedIp":"10.0.0.11"`},
	{"/floating-ip/b", `"id":"b","routerName":"red","networkName":"out","floatingIp":"192.0.2.12","vmName":"b","fixedIp":"10.0.0.12"`},
	{"/floating-ip/web", `"id":"web","routerName":"red","networkName":"out","floatingIp":"192.0.2.20","fixedIp":"10.0.0.20","shareAddress":true`},
	{"/floating-ip/ssh", `"id":"ssh","routerName":"red","networkName":"out","floatingIp":"192.0.2.20","fixedIp":"10.0.0.21","shareAddress":true`},
	{"/floating-ip/far", `"id":"far","routerName":"far","networkName":"far","floatingIp":"192.0.2.11"`},
}

func collectionOf(path string) string { return networkingPath + path[:strings.LastIndex(path, "/")] }

func newTwoTenants(t *testing.T, change ...func(*Config)) *lab {
	l := newLab(t, change...)
	for _, o := range twoTenants {
		l.must(201, "POST", collectionOf(o[0]), body(o[1]))
	}
	return l
}

// edit is a write of an object of twoTenants with other fields. A POST makes a copy.
type edit struct{ method, path, changes, want string }

func (e edit) request() (method, path, text string) {
	i := slices.IndexFunc(twoTenants, func(o [2]string) bool { return o[0] == e.path })
	if text = body(twoTenants[i][1], e.changes); e.method == "POST" {
		return e.method, collectionOf(e.path), text
	}
	return e.method, networkingPath + e.path, text
}

func (l *lab) expectRefused(status int, e edit) {
	l.t.Helper()
	before := l.db.Snapshot().Revision()
	got := l.call(e.request())
	if got.status != status || !strings.Contains(string(got.body), e.want) || l.db.Snapshot().Revision() != before {
		l.t.Errorf("%s %s {%s}: %d %s, want %d with %q, and no write", e.method, e.path, e.changes, got.status, got.body, status, e.want)
	}
}

func (l *lab) expectStored(e edit) {
	l.t.Helper()
	if got := l.call(e.request()); got.status/100 != 2 {
		l.t.Errorf("%s %s {%s}: %d %s", e.method, e.path, e.changes, got.status, got.body)
	}
}

const (
	portA   = "/port/02:00:00:00:00:01"
	newPort = `"macAddress":"02:00:00:00:00:09",`
)

var takingEdits = []edit{
	{"POST", portA, newPort + `"ipAddress":"10.0.0.12"`, "ipAddress 10.0.0.12 is in use by port 02:00:00:00:00:02 of VM b"},
	{"PUT", portA, `"ipAddress":"10.0.0.12"`, "is in use by port 02:00:00:00:00:02"},
	{"PUT", portA, `"ipAddress6":"fd00::a00:c"`, "ipAddress6 fd00::a00:c is in use by port 02:00:00:00:00:02"},
	{"POST", portA, newPort + `"networkId":"out","ipAddress":"192.0.2.50"`, "of VM desk; networks out and office share their addresses"},
	{"PUT", "/floating-ip/a", `"floatingIp":"192.0.2.50"`, "floatingIp 192.0.2.50 is in use by port 02:00:00:00:00:03"},
	{"PUT", "/floating-ip/a", `"floatingIp":"192.0.2.12"`, "is in use by floating IP b"},
	{"PUT", "/floating-ip/a", `"floatingIp":"192.0.2.3"`, "is in use by router blue"},
	{"PUT", "/floating-ip/a", `"vmName":"b","fixedIp":"10.0.0.12"`, "fixedIp 10.0.0.12 is in use by floating IP b"},
	{"POST", "/floating-ip/a", `"id":"new","floatingIp":"192.0.2.13"`, "fixedIp 10.0.0.11 is in use by floating IP a"},
	{"PUT", "/floating-ip/web", `"shareAddress":false`, "is in use by floating IP ssh"},
	{"POST", "/floating-ip/web", `"id":"new","routerName":"blue"`, "floatingIp 192.0.2.20 is in use by floating IP"},
	{"POST", "/floating-ip/web", `"id":"new","fixedIp":"10.0.0.22"`, "TCP port 80 of 192.0.2.20 is in use by load balancer web"},
	{"PUT", "/loadbalancer/web", tcpPorts(20, 80), "rules: TCP port 22 of 192.0.2.20 is in use by load balancer ssh"},
	{"PUT", "/loadbalancer/web", tcpPorts(80, 500), "rules: TCP port 443 of 10.0.0.20 is in use by load balancer tls"},
	{"PUT", "/loadbalancer/web", `"vip":"10.0.0.11"`, "vip 10.0.0.11 is in use by port"},
	{"PUT", "/loadbalancer/web", `"vip":"10.0.0.1"`, "is in use by network red, in its gatewayIp"},
	{"PUT", "/router/red", `"external":{"network":"out","ip":"192.0.2.1"}`, "external.ip 192.0.2.1 is in use by network out, in its gatewayIp"},
	{"PUT", "/router/red", `"external":{"network":"out","ip":"192.0.2.3"}`, "is in use by router blue"},
	{"PUT", "/router/red", `"peerRouter":{"ip":"192.0.2.12"}`, "peerRouter.ip 192.0.2.12 is in use by floating IP b"},
	{"PUT", "/router/red", `"mac":"02:00:00:00:01:02"`, "mac 02:00:00:00:01:02 is in use by router blue"},
	{"PUT", "/router/far", `"external":{"network":"out","ip":"192.0.2.4"}`, "192.0.2.11 of floating IP far is in use by floating IP a"},
	{"POST", "/router/red", `"name":"a","mac":"02:00:00:00:01:09","external":null`, "internal network red is in use by router red"},
	{"PUT", "/network/red", `"segmentId":"2"`, "segmentId 2 is in use by network blue"},
	{"PUT", "/network/v1", `"segmentId":"2"`, "segmentId 2 is in use by network v2"},
	{"PUT", "/router/far", `"internal":["office"]`, "gatewayIp 192.0.2.1 of network office is in use by network out, in its gatewayIp"},
	{"PUT", "/network/red", `"gatewayIp":"10.0.0.11"`, "gatewayIp 10.0.0.11 is in use by port 02:00:00:00:00:01 of VM a"},
	{"PUT", "/network/far", `"physicalNetwork":"lan"`, "floatingIp 192.0.2.11 of floating IP far is in use by floating IP a"},
	{"PUT", portA, `"ipAddress":"10.0.0.1"`, "ipAddress 10.0.0.1 is in use by router red, as the gateway of network red"},
	{"PUT", portA, `"allowedMacs":["02:00:00:00:00:02"]`, "allowedMacs 02:00:00:00:00:02 is in use by port 02:00:00:00:00:02"},
	{"POST", portA, `"macAddress":"02:00:00:00:01:01","ipAddress":"10.0.0.13"`, "macAddress 02:00:00:00:01:01 is in use by router red"},
}

func TestNoWriteTakesWhatAnotherObjectUses(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	for _, e := range takingEdits {
		l.expectRefused(409, e)
	}
	for _, e := range []edit{
		{"POST", portA, newPort + `"networkId":"blue"`, ""},
		{"POST", portA, `"macAddress":"02:00:00:00:00:0a","networkId":"far","ipAddress":"192.0.2.50"`, ""},
		{"PUT", portA, `"allowedAddresses":["10.0.0.12/32"]`, ""},
		{"POST", "/loadbalancer/web", `"name":"dns","rules":[{"protocol":"UDP","portRangeMin":80,"portRangeMax":443}]`, ""},
		{"POST", "/floating-ip/web", `"id":"second","floatingIp":"192.0.2.21","shareAddress":false`, ""},
		{"POST", "/floating-ip/web", `"id":"snat","floatingIp":"192.0.2.2"`, ""},
		{"PUT", "/router/blue", `"mac":"02:00:00:00:01:01"`, ""}, // the younger one gets a substitute
		{"PUT", "/network/v1", `"segmentId":"2","physicalNetwork":"wan"`, ""},
		{"POST", "/network/red", `"networkId":"copy"`, ""}, // as in ONOS
	} {
		l.expectStored(e)
	}
}

func TestNoWriteTakesWhatFollowsFromOtherObjects(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	l.expectStored(edit{"PUT", "/loadbalancer/www", `"vip6":"fd00::20"`, ""})
	l.expectRefused(409, edit{"PUT", "/loadbalancer/web", `"vip6":"fd00::20"`, "TCP port 80 of fd00::20 is in use by load balancer www"})

	l.expectStored(edit{"POST", portA, newPort + `"networkId":"out","ipAddress":"192.0.2.60","allowedMacs":["02:00:00:00:00:77"]`, ""})
	l.expectRefused(409, edit{"POST", portA, `"macAddress":"02:00:00:00:00:77","ipAddress":"10.0.0.77"`, "is in use by port 02:00:00:00:00:09 of VM a, in its allowedMacs"})
	l.expectStored(edit{"PUT", "/network/office", `"gatewayIp":"192.0.2.60"`, ""}) // without a router, a VM may be the gateway
	l.expectRefused(409, edit{"PUT", "/router/far", `"internal":["office"]`, "gatewayIp 192.0.2.60 of network office is in use by port 02:00:00:00:00:09"})

	l.must(204, "DELETE", networkingPath+"/floating-ip/far", "")
	l.expectStored(edit{"POST", portA, `"macAddress":"02:00:00:00:00:0a","networkId":"far","ipAddress":"192.0.2.50"`, ""})
	l.expectRefused(409, edit{"PUT", "/network/far", `"physicalNetwork":"lan"`, "ipAddress 192.0.2.50 of port 02:00:00:00:00:0a is in use by port 02:00:00:00:00:03"})
}

func TestAFloatingIPThatWaitsForAnAddressCannotTakeItsPresentVM(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	l.expectStored(edit{"PUT", "/floating-ip/b", `"fixedIp":"10.0.0.13"`, ""})
	l.expectStored(edit{"PUT", "/floating-ip/a", `"vmName":"c","fixedIp":"10.0.0.13"`, ""})
	l.expectStored(edit{"POST", portA, newPort + `"vmName":"c","ipAddress":"10.0.0.13"`, ""})
	l.expectRefused(409, edit{"PUT", "/floating-ip/b", `"vmName":"c","fixedIp":"10.0.0.13"`, "fixedIp 10.0.0.13 is in use by floating IP a"})
}

func TestAStoredConflictCanBeWrittenBack(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	checked := l.server.store
	earlier := newLab(t, func(c *Config) { c.Store, c.DB = uncheckedStore{checked}, l.db })
	for _, e := range takingEdits {
		method, path, text := e.request()
		got := earlier.call(method, path, text)
		if got.status/100 != 2 {
			t.Fatalf("%s %s: %d %s", method, path, got.status, got.body)
		}
		if method == "POST" {
			path = got.header.Get("Location")[len("http://"+earlier.server.Addr().String()):]
		}
		l.must(200, "PUT", path, string(l.must(200, "GET", path, "").body))
		if method == "POST" {
			l.must(204, "DELETE", path, "")
		} else {
			earlier.expectStored(edit{"PUT", e.path, "", ""})
		}
	}
}

func TestOfSixteenWritersOfOneValueExactlyOneGetsIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		create func(i int) edit // before the race; its object must be named by i
		race   func(i int) (method, path, body string)
	}{
		"an address of a LAN": {race: func(i int) (string, string, string) {
			return []edit{
				{"POST", portA, fmt.Sprintf(`"macAddress":"02:00:00:00:02:%02d","networkId":"office","ipAddress":"192.0.2.77"`, i), ""},
				{"POST", "/floating-ip/far", fmt.Sprintf(`"id":"%d","routerName":"red","networkName":"out","floatingIp":"192.0.2.77"`, i), ""},
				{"POST", "/router/far", fmt.Sprintf(`"name":"%d","mac":"02:00:00:00:03:%02[1]d","external":{"network":"out","ip":"192.0.2.77"}`, i), ""},
			}[i%3].request()
		}},
		"an IPv6 address": {race: func(i int) (string, string, string) {
			return edit{"POST", portA, fmt.Sprintf(`"macAddress":"02:00:00:00:02:%02d","ipAddress":"10.0.0.1%02[1]d","ipAddress6":"fd00::77"`, i), ""}.request()
		}},
		"a network": {race: func(i int) (string, string, string) {
			return edit{"POST", "/router/red", fmt.Sprintf(`"name":"%d","mac":"02:00:00:00:03:%02[1]d","internal":["free"],"external":null`, i), ""}.request()
		}},
		"a VM": {race: func(i int) (string, string, string) {
			return edit{"POST", "/floating-ip/a", fmt.Sprintf(`"id":"%d","floatingIp":"192.0.2.1%02[1]d","vmName":"c","fixedIp":"10.0.0.13"`, i), ""}.request()
		}},
		"a port of a VIP": {
			create: func(i int) edit {
				return edit{"POST", "/loadbalancer/web", fmt.Sprintf(`"name":"%d","rules":[]`, i), ""}
			},
			race: func(i int) (string, string, string) {
				return "PUT", fmt.Sprint(networkingPath, "/loadbalancer/", i), body(fmt.Sprintf(`"name":"%d","networkId":"red","vip":"10.0.0.20"`, i), tcpPorts(25, 25))
			},
		},
		"a segment id": {
			create: func(i int) edit {
				return edit{"POST", "/network/free", fmt.Sprintf(`"networkId":"%d","segmentId":"1%02[1]d"`, i), ""}
			},
			race: func(i int) (string, string, string) {
				return "PUT", fmt.Sprint(networksPath, "/", i), body(subnet(fmt.Sprint(i), "10.9.0", `"type":"VXLAN","segmentId":"77"`))
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTwoTenants(t)
			replies := make([]*reply, 16)
			for i := 0; i < len(replies) && c.create != nil; i++ {
				l.expectStored(c.create(i))
			}
			var writers sync.WaitGroup
			for i := range replies {
				writers.Go(func() { replies[i] = l.call(c.race(i)) })
			}
			writers.Wait()
			stored := 0
			for _, r := range replies {
				if r.status/100 == 2 {
					stored++
				} else if r.status != 409 || !strings.Contains(string(r.body), "is in use by") {
					t.Errorf("%d %s", r.status, r.body)
				}
			}
			if stored != 1 {
				t.Errorf("%d writers got it", stored)
			}
		})
	}
}

func TestATypoDoesNotReplaceAWorkingObject(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	rule := func(id, fields string) string {
		return body(`"id":"`+id+`","securityGroupId":"g","direction":"ingress"`, fields)
	}
	for _, e := range []edit{
		{"PUT", "/security-group/g", `"rules":[` + rule("a", `"direction":"ingres"`) + `]`, "rules[0] has no effect: direction ingres"},
		{"PUT", "/security-group/g", `"rules":[` + rule("a", `"protocol":"TPC"`) + `]`, "rules[0] has no effect: protocol TPC"},
		{"PUT", "/security-group/g", `"rule":[]`, "rule is not a field"},
		{"PUT", "/loadbalancer/web", `"member":["10.0.0.11"]`, "member is not a field; did you mean members?"},
		{"PUT", "/loadbalancer/web", `"rules":[{"protocol":"TPC"}]`, "rules[0] has no effect"},
		{"PUT", "/router/red", `"peerRouter":{"address":"192.0.2.1"}`, "peerRouter.address is not a field"},
		{"PUT", "/router/red", `"mac":"03:00:00:00:01:01"`, "is a multicast address"},
		{"PUT", portA, `"deviceId":"of:w1"`, "is not a datapath id"},
	} {
		l.expectRefused(400, e)
	}
	broken := rule("b", `"direction":"ingres"`)
	l.must(204, "DELETE", networkingPath+"/security-group/g", "")
	for _, e := range []edit{
		{"POST", "/security-group/g", `"unknown":1,"rules":[` + broken + `]`, ""},
		{"PUT", "/security-group/g", `"rules":[` + rule("a", `"remoteGroupId":"g","remoteIpPrefix":"10.0.0.0/8","comment":"x"`) + `,` + broken + `]`, ""},
		{"PUT", "/network/red", `"unknown":1`, ""}, // as in ONOS
	} {
		l.expectStored(e)
	}
}

func TestAPUTDoesNotTakeAnObjectFromItsTeam(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	give := func(kind model.Kind, key, originKind string) {
		revision, err := l.store.Update(t.Context(), kind, key, func(o model.Object) (model.Object, error) {
			model.SetOrigin(o, model.Origin{Kind: originKind, Namespace: "team", Name: "x"})
			return o, nil
		})
		if err != nil || l.db.WaitRevision(t.Context(), revision) != nil {
			t.Fatal(err)
		}
	}
	give(model.KindSecurityGroup, "g", "SecurityGroup.kvnet.io")
	give(model.KindNetwork, "red", "Network.kvnet.io")
	give(model.KindRouter, "red", "Router.kvnet.io")
	give(model.KindPort, "02:00:00:00:00:01", "VirtualMachine")
	give(model.KindLoadBalancer, "web", "LoadBalancer")
	for _, e := range []edit{
		{"PUT", "/security-group/g", `"description":"mine"`, "security group g comes from the SecurityGroup team/x in Kubernetes"},
		{"PUT", "/network/red", `"mtu":1400`, "the Network team/x"},
		{"PUT", "/router/red", `"enableSnat":true`, "the Router team/x"},
		{"PUT", portA, `"securityGroups":["g"]`, "the VirtualMachine team/x"},
	} {
		l.expectRefused(409, e)
		l.expectStored(edit{"PUT", e.path, "", ""})
	}
	l.expectStored(edit{"PUT", "/router/red", `"gateway":"gw2"`, ""})
	l.expectStored(edit{"PUT", "/loadbalancer/web", `"description":"one of ONOS's kinds"`, ""})
	db := l.db.Snapshot()
	for _, o := range []model.Object{db.SecurityGroup("g"), db.Network("red"), db.Router("red"), db.PortByKey("02:00:00:00:00:01")} {
		if model.NamespaceOf(o) != "team" {
			t.Errorf("%s has left its team", model.RefOf(o))
		}
	}
	if db.Router("red").Gateway != "gw2" || db.LoadBalancer("web").Origin != (model.Origin{}) {
		t.Errorf("stored %+v and %+v", db.Router("red"), db.LoadBalancer("web"))
	}
}
