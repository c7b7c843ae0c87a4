package cli

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	kvstore "kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/client"
	"kvnet/northbound/diagnosis"
)

var update = flag.Bool("update", false, "write the recorded findings")

// exampleSite is what the examples of the checks change. It has no finding.
var exampleSite = []string{
	"node/w1 {managementIp: 192.0.2.11, integrationBridge: 'of:0000000000000001', phyIntfs: [{network: lan, intf: eth1}]}",
	"network/app {cidr: 10.1.0.0/24, segmentId: 100, dnsDomain: internal}",
	"network/out {cidr: 203.0.113.0/24, physicalNetwork: lan, segmentId: null, dnsDomain: null}",
	"security-group/web {rules: [{direction: ingress, protocol: TCP, portRangeMin: 80, portRangeMax: 80}]}",
	"router/edge {mac: '02:00:00:00:01:01', internal: [app], enableSnat: true, external: {network: out, ip: 203.0.113.2}, peerRouter: {ip: 203.0.113.1}}",
	"port/web {networkId: app, macAddress: '02:00:00:00:00:01', ipAddress: 10.1.0.10, deviceId: 'of:0000000000000001', securityGroups: [web]}",
	"loadbalancer/shop {networkId: app, vip: 10.1.0.100, members: [10.1.0.10], rules: [{protocol: TCP, portRangeMin: 80, portRangeMax: 80}]}",
	"floating-ip/ssh {routerName: edge, floatingIp: 203.0.113.10, vmName: web, fixedIp: 10.1.0.10}",
}

// exampleLab is a server with the exampleSite.
type exampleLab struct {
	*liveServer
	// objects has the fields by KIND/NAME, and first that name by kind.
	objects map[string]map[string]any
	first   map[string]string
}

func startExampleSite(t *testing.T) exampleLab {
	l := exampleLab{startServer(t), map[string]map[string]any{}, map[string]string{}}
	l.decide(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true, FloatingIPsByAge: true})
	for _, write := range exampleSite {
		l.expect(l.apply(l.file(write)), `^\S+ created\n$`)
	}
	return l
}

func (l exampleLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// decide adds what a leader would have stored.
func (l exampleLab) decide(o model.Object) {
	l.must(l.db.Apply(l.db.Snapshot().Revision(), []state.Event{{Kind: o.Kind(), Key: o.Key(), Object: o}}))
}

// file returns the whole object after a write in the form of lint.Check.Example.
func (l exampleLab) file(write string) string {
	id, patch, _ := strings.Cut(write, " ")
	kind, name, _ := strings.Cut(id, "/")
	l.first[kind] = cmp.Or(l.first[kind], id)
	o := l.objects[id]
	if o == nil {
		o = map[string]any{"kind": kind}
		maps.Copy(o, l.objects[l.first[kind]])
		o[cmp.Or(map[string]string{"node": "hostname", "port": "vmName", "floating-ip": "id"}[kind], "name")] = name
		l.objects[id] = o
	}
	var changes map[string]any
	l.must(yaml.Unmarshal([]byte(patch), &changes))
	maps.Copy(o, changes)
	maps.DeleteFunc(o, func(_ string, value any) bool { return value == nil })
	if cidr, ok := o["cidr"].(string); ok && o["ipPool"] == nil && (o["physicalNetwork"] != nil || o["type"] == "VLAN") { // a physical network has no default
		o = maps.Clone(o)
		o["ipPool"] = map[string]any{"start": netip.MustParsePrefix(cidr).Addr().Next().Next()}
	}
	text, err := json.Marshal(o)
	l.must(err)
	return string(text)
}

// prepare applies all writes but the last, and returns that one's file.
func (l exampleLab) prepare(example string) string {
	writes := strings.Split(example, "; ")
	for _, write := range writes[:len(writes)-1] {
		l.output(l.admin, "", l.apply(l.file(write)))
	}
	return l.file(writes[len(writes)-1])
}

func (l exampleLab) output(c client.Client, mode DryRun, cmd command) string {
	out, _, err := l.run(c, mode, forced(cmd))
	l.must(err)
	return out
}

// observe adds the settings and observations that an example needs, and that no write can make.
func (l exampleLab) observe(check string) {
	db := l.db.Snapshot()
	port := db.Port(model.MAC{2, 0, 0, 0, 0, 1})
	router := db.Router("edge")
	onW1 := &model.RouterStatus{Name: router.Name, Life: router.Created, Gateway: "w1"}
	host := func(h model.Host) {
		h.Hostname = "w1"
		l.db.HostsObserved([]state.Observation{{Hostname: h.Hostname, Host: &h}})
	}
	switch check {
	case "SecurityGroupsOff", "NeedsSecurityGroups":
		l.decide(&model.Policy{SecurityGroups: model.SecurityGroupsOff})
	case "DenyWithoutPortSecurity":
		l.decide(&model.Policy{SecurityGroups: model.SecurityGroupsOn})
	case "DeclinedAddress":
		l.decide(&model.PortStatus{MAC: port.MAC, Life: port.Created, NetworkID: port.NetworkID, Declined: port.IP})
	case "ConnectionsNotCopied":
		l.db.CopyFailureObserved(model.CopyFailure{MAC: port.MAC, PortCreated: port.Created, Target: "w1", Cause: "no agent of node w2 sent them"})
	case "ClusterIngressInactive":
		l.decide(&model.PortStatus{MAC: port.MAC, Life: port.Created, NetworkID: port.NetworkID, Interface: "tap0"})
	case "RivalOutside":
		l.decide(&model.EVPNRoute{To: model.EVPNDestination{VNI: 10100, MAC: port.MAC}, Local: true, Rival: netip.MustParseAddr("10.2.0.1")})
	case diagnosis.MTUExceedsUnderlay, "SmallFabricMTU":
		host(model.Host{Agent: model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: 1500}}}})
	case diagnosis.NoWayOut:
		l.decide(onW1)
		host(model.Host{EgressFault: model.EgressFault{Cause: "it has no default route"}})
	case diagnosis.MemberFails:
		lb := db.LoadBalancer("shop")
		l.decide(&model.LoadBalancerStatus{Name: lb.Name, Life: lb.Created, Health: []model.MemberHealth{{IP: port.IP, State: model.MemberDown}}})
	case diagnosis.WorkerDown:
		l.decide(&model.NodeStatus{Hostname: "w1", Life: db.Node("w1").Created, State: model.NodeIncomplete})
	case "GatewayDisconnected":
		l.output(l.admin, "", l.apply(l.file("node/w1 {type: GATEWAY}")))
		l.decide(onW1)
		l.db.SwitchConnected(model.Switch{DPID: 1}, nil)
		l.db.SwitchDisconnected(1, "closed")
	case "PlainNetworkFull":
		for i := range model.MaxPlainPorts {
			l.decide(&model.Port{Created: 1, Modified: 1, VMName: "old", NetworkID: "lab", MAC: model.MAC{2, 1, 0, 0, byte(i >> 8), byte(i)}})
		}
	case "SharedPortInUse":
		l.decide(onW1)
	case "SCTPPortsInUserspace":
		l.decide(&model.NodeStatus{Hostname: "w1", Life: db.Node("w1").Created, State: model.NodeComplete})
	case "HeldDown":
		l.decide(&model.NodeStatus{Hostname: "w1", Life: db.Node("w1").Created, State: model.NodeComplete})
		l.decide(&model.HoldDown{Created: 1, Modified: 1, Identifier: model.HoldDownSurvey})
	}
}

// The recording has the texts, which REST's clients may depend on.
func TestEachExampleGetsItsFindingFromAFileAndFromREST(t *testing.T) {
	t.Parallel()
	const path = "testdata/findings.txt"
	recorded, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := make([]string, len(diagnosis.Checks))
	if *update {
		t.Cleanup(func() {
			if err := os.WriteFile(path, []byte(strings.Join(lines, "")), 0o644); err != nil {
				t.Error(err)
			}
		})
	}
	for i, check := range diagnosis.Checks {
		if check.Example == "" && check.Run == nil { // only Kubernetes objects can have it
			continue
		}
		t.Run(check.Name, func(t *testing.T) {
			t.Parallel()
			lines[i] = fmt.Sprintf("%s: %s\n", check.Name, tryExample(t, check))
			if !*update && !strings.Contains(string(recorded), lines[i]) {
				t.Errorf("%s lacks %s", path, lines[i])
			}
		})
	}
}

// refusedExamples are those whose last write is refused. Their checks serve stored objects, and some of them a POST.
var refusedExamples = []string{
	"AddressInUse", "ClientAddressHidden", "DisplacesOther", "ExternalAddressInUse", "SegmentInUse", "SeveralFloatingIPs", "SeveralRouters", "SharedPortInUse",
	"VIPPortInUse", "VNIInUse",
	"IneffectiveRule", "InvalidDatapathID", "MisplacedIPv6", "MulticastMAC", "UnsupportedProtocol",
}

// storeRefused expects a refusal of a change's request, and stores the object as an earlier release would. It returns
// the request that writes it back.
func (l exampleLab) storeRefused(c change, r api.WriteRequest) api.WriteRequest {
	l.t.Helper()
	if _, err := l.admin.Send(l.t.Context(), r); !client.Refused(err, http.StatusConflict) && !client.Refused(err, http.StatusBadRequest) {
		l.t.Fatalf("%s %s: %v, want a refusal", r.Method, r.Path, err)
	}
	old := l.db.Snapshot().Get(modelOf(c.body).Kind(), c.key)
	revision, err := l.store.Put(l.t.Context(), []kvstore.Write{{Old: old, New: c.body.(api.Object).Apply(old)}})
	l.must(err)
	l.must(l.db.WaitRevision(l.t.Context(), revision))
	return api.WriteRequest{Method: http.MethodPut, Path: c.kind.store.DeleteRequest(c.key).Path + "?allocate=true", Body: r.Body}
}

// tryExample returns the finding of a check's example, and expects it on every path.
func tryExample(t *testing.T, check *lint.Check) lint.Finding {
	l := startExampleSite(t)
	l.observe(check.Name)
	file := l.prepare(check.Example)
	m, err := ReadManifest([]string{"-"}, strings.NewReader(file), nil)
	l.must(err)
	changes, err := Session{Client: l.admin, Force: true}.plan(t.Context(), m)
	l.must(err)
	request, err := changes[0].request()
	l.must(err)
	outputs := map[string]string{}
	if slices.Contains(lint.Checks, check) {
		outputs["the client's own checks"] = l.output(l.unchecked, DryRunServer, l.apply(file))
	}
	if slices.Contains(refusedExamples, check.Name) {
		request = l.storeRefused(changes[0], request)
	} else {
		outputs["a dry run"] = l.output(l.admin, DryRunServer, l.apply(file))
	}
	warnings, err := l.admin.Write(t.Context(), request.Method, request.Path, request.Body)
	l.must(err)
	outputs["REST"] = strings.Join(warnings, "\n")

	found := lint.OpenRule(check.Field, "false")
	if check.Run != nil {
		db := l.db.Snapshot()
		written := modelOf(changes[0].body)
		stored := db.Get(written.Kind(), written.Key())
		all := diagnosis.Findings(db, stored, lint.OnWrite)
		i := slices.IndexFunc(all, func(f lint.Finding) bool { return f.Check == check && f.Field == check.Field })
		if i < 0 {
			t.Fatalf("no finding about %s in %q", check.Field, all)
		}
		found = all[i]
		if check.Severity > lint.OnWrite {
			outputs["the stored object"] = strings.Join(diagnosis.Standing(db, stored), "\n")
		}
		if check.Name != "ClientAddressHidden" { // it needs a shared VIP, which namespaces cannot have
			l.expectNoForeignNames(stored)
		}
	}
	for source, output := range outputs {
		want := 1
		if found.MayPass && source != "the stored object" {
			want = 0
		}
		if strings.Count(output, found.String()) != want || strings.Contains(output, "%!") {
			t.Errorf("want %q %d times from %s, got\n%s", found, want, source, output)
		}
	}
	expectOnlyPathsToNameFields(t, found)
	return found
}

// expectNoForeignNames moves the other objects of the subject's kind to another namespace.
func (l exampleLab) expectNoForeignNames(subject model.Object) {
	fork := l.db.Snapshot().Fork()
	var foreign []string
	for o := range l.db.Snapshot().Objects(subject.Kind()) {
		moved := reflect.New(reflect.TypeOf(o).Elem())
		moved.Elem().Set(reflect.ValueOf(o).Elem())
		origin := moved.Interface().(interface{ WrittenBy() *model.Origin }).WrittenBy()
		origin.Namespace = "red"
		if o.Key() != subject.Key() {
			origin.Namespace = "blue"
			foreign = append(foreign, model.RefOf(o).String(), "blue/")
		}
		l.must(fork.Apply(fork.Snapshot().Revision(), []state.Event{{Kind: o.Kind(), Key: o.Key(), Object: moved.Interface().(model.Object)}}))
	}
	db := fork.Snapshot()
	said := fmt.Sprint(diagnosis.Standing(db, db.Get(subject.Kind(), subject.Key())))
	for _, name := range foreign {
		if strings.Contains(said, name) {
			l.t.Errorf("%s of another namespace is named in %s", name, said)
		}
	}
}

// expectOnlyPathsToNameFields fails if a team would read a name that only REST has.
func expectOnlyPathsToNameFields(t *testing.T, f lint.Finding) {
	words := f.Renamed(func(string) string { return "" }).String()
	for _, body := range []any{api.Network{}, api.Router{}, api.FloatingIP{}, api.LoadBalancer{}, api.SecurityGroupRule{}} {
		for _, field := range fields.Of(reflect.TypeOf(body)) {
			isWord := field.Name == strings.ToLower(field.Name)
			if len(field.Teams) > 0 && !isWord && strings.Contains(words, field.Name) {
				t.Errorf("%s needs braces in %q", field.Name, f)
			}
		}
	}
}

func TestAWriteNamesWhatItHarmsAndDrops(t *testing.T) {
	t.Parallel()
	const pool = "network/out {floatingPool: 198.18.0.0/28}; floating-ip/ssh {floatingIp: 198.18.0.5}; "
	const second = "port/db {macAddress: '02:00:00:00:00:02', ipAddress: 10.1.0.11}; "
	const http = "protocol: TCP, portRangeMin: 80, portRangeMax: 80"
	for example, want := range map[string]string{
		pool + "network/out {floatingPool: 198.18.1.0/28}":                          "this affects floating IP ssh: the floating IP gets no upstream route",
		pool + "network/out {floatingPool: 198.18.1.0/28}; network/out {mtu: 1400}": "",
		pool + "network/out {floatingPool: 198.18.0.0/27}":                          "",
		pool + "network/out {floatingPool: null}":                                   "floatingPool was {start: 198.18.0.0, end: 198.18.0.15} and is now removed",
		pool + "router/edge {enableSnat: false}":                                    "this affects floating IP ssh",
		second + "network/app {cidr6: 'fd00::/64'}":                                 "etherType IPv6; likewise VM db",

		"network/out {cidr: 198.51.100.0/24}":              "outside of its cidr 198.51.100.0/24: floating IP ssh (203.0.113.10), router edge (203.0.113.2)",
		"port/web {vmName: www}":                           "this affects floating IP ssh: the floating IP has no effect until VM web",
		"port/web {ipAddress: 10.1.0.11}":                  "no VM has 10.1.0.10 now, which is a member of these load balancers: shop",
		"router/edge {external: null}":                     "their external network again: ssh",
		"router/edge {internal: null}":                     "this affects floating IP ssh",
		"security-group/web {rules: null}":                 "this affects load balancer shop: members' security groups allow no IPv4 client",
		"node/w1 {phyIntfs: [{network: wan, intf: eth1}]}": "this affects network out: physicalNetwork: no node has lan",

		"network/app {dnsDomain: null}":                                           "dnsDomain was internal and is now removed",
		"network/app {dnsDomain: ''}":                                             "",
		"network/db {segmentId: 101}; network/db {dnsDomain: null}":               "",
		"network/app {clusterIngress: true}; network/app {clusterIngress: null}":  "clusterIngress was true and is now removed",
		"network/app {clusterIngress: true}; network/app {clusterIngress: false}": "",

		"network/out {grantedMacs: ['02:aa:00:00:00:01']}; network/out {grantedMacs: null}": "grantedMacs was [{start: 02:aa:00:00:00:01, end: 02:aa:00:00:00:01}]",

		"loadbalancer/shop {rules: [{" + http + ", targetPort: 8080}]}; loadbalancer/shop {rules: [{" + http + "}]}": "rules[0].targetPort was 8080",
	} {
		t.Run(example, func(t *testing.T) {
			t.Parallel()
			l := startExampleSite(t)
			file := l.prepare(example)
			for _, mode := range []DryRun{DryRunServer, ""} {
				got := l.output(l.admin, mode, l.apply(file))
				if !strings.Contains(strings.ToLower(got), strings.ToLower(want)) || want == "" && strings.Contains(got, "Warning") {
					t.Errorf("dry run %q: want %q, got\n%s", mode, want, got)
				}
			}
		})
	}
}

// BenchmarkPortsWithNames writes the ports of one network with a dnsDomain. Ten times as many should take ten times as long.
func BenchmarkPortsWithNames(b *testing.B) {
	for _, count := range []int{1000, 10000} {
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			var file strings.Builder
			file.WriteString("networks: [{name: n, cidr: 10.0.0.0/16, dnsDomain: internal}]\nsecurity-groups: [{name: g}]\nports:\n")
			for i := range count {
				fmt.Fprintf(&file, "- {vmName: vm%d, networkId: n, macAddress: '02:00:00:00:%02x:%02x', ipAddress: auto, securityGroups: [g]}\n", i, i/256, i%256)
			}
			l := startServer(b)
			for b.Loop() {
				if out, _, err := l.run(l.admin, DryRunServer, l.apply(file.String())); err != nil || strings.Contains(out, "Warning") {
					b.Fatalf("%v\n%.500s", err, out)
				}
			}
		})
	}
}
