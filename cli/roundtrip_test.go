package cli

import (
	"encoding/json"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	kvstore "kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
)

// chosenFile leaves to kvnet everything that it can choose.
const chosenFile = `
nodes: [{hostname: gw1, managementIp: 192.0.2.1, enableGateway: true, gatewayBridgeName: out, phyIntfs: [{network: out, intf: eth1}]}]
networks:
- {name: in, cidr: 10.0.0.0/24, cidr6: auto}
- {name: out, type: FLAT, cidr: 203.0.113.0/24, ipPool: 203.0.113.2-203.0.113.254, cidr6: "2001:db8::/64"}
security-groups: [{name: g, log: All, audit: true, rules: [{direction: egress}]}]
firewall-policies: [{name: p, priority: 0, action: Deny, networks: [in], log: Denied, rules: [{direction: egress, protocol: gre, except: [10.0.0.0/8]}]}]
routers: [{name: r, description: first, internal: [in], external: out, enableSnat: true, routeExternal6: true}]
ports: [{vmName: a, networkId: in, macAddress: "02:00:00:00:00:01", ipAddress: auto, securityGroups: [g]}]
loadbalancers: [{name: web, networkId: in, vip6: auto, members: [10.0.0.5], rules: [{protocol: ICMP}], healthCheck: {type: PING}}]
floating-ips: [{vmName: a, routerName: r, fixedIp: auto}]
`

const (
	routerPath          = "/onos/kubevirtnetworking/router/r"
	firstMAC, secondMAC = "52:54:00:AA:BB:01", "52:54:00:AA:BB:02"
)

func (l *liveServer) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// decide stores the status of router r, as a leader does.
func (l *liveServer) decide(gateway, peerMAC string) {
	l.t.Helper()
	ctx, db := l.t.Context(), l.db.Snapshot()
	term, err := l.store.TakeTerm(ctx, "leader", "1")
	l.check(err)
	mac, err := model.ParseMAC(peerMAC)
	l.check(err)
	r := db.Router("r")
	revision, err := l.store.Decide(ctx, term, []kvstore.Decision{{Old: db.Get(model.KindRouterStatus, "r"), New: &model.RouterStatus{
		Name: "r", Life: r.Created, Gateway: gateway, GatewayWrite: r.GatewayWrite,
		PeerIP: r.Peer.IP, PeerMAC: mac, PeerWrite: r.Peer.Write}}})
	l.check(err)
	l.check(l.db.WaitRevision(ctx, revision))
}

// spec returns the stored objects that clients write.
func (l *liveServer) spec() (out []string) {
	for _, kind := range model.WantedKinds {
		for o := range l.db.Snapshot().Objects(kind) {
			text, err := json.Marshal(o)
			l.check(err)
			out = append(out, string(text))
		}
	}
	slices.Sort(out)
	return out
}

func (l *liveServer) editRouter(change func(string) string) command {
	return func(s Session) error {
		return s.Edit(l.t.Context(), routers, []string{"r"}, func(file string) error {
			text, err := os.ReadFile(file)
			l.check(err)
			return os.WriteFile(file, []byte(change(string(text))), 0o600)
		})
	}
}

// routerWriters read router r, change its text, and write it back.
var routerWriters = map[string]func(l *liveServer, change func(string) string){
	"edit": func(l *liveServer, change func(string) string) { l.expect(l.editRouter(change), "router/r edited") },
	"get and apply": func(l *liveServer, change func(string) string) {
		shown, _, err := l.run(l.admin, "", l.get(routers, YAML, "r"))
		l.check(err)
		l.expect(l.apply(change(shown)), "router/r configured")
	},
	"GET and PUT": func(l *liveServer, change func(string) string) {
		var shown json.RawMessage
		l.check(l.admin.Get(l.t.Context(), routerPath, &shown))
		_, err := l.admin.Write(l.t.Context(), http.MethodPut, routerPath, []byte(change(string(shown))))
		l.check(err)
	},
}

func startWithStatus(t *testing.T) *liveServer {
	l := startServer(t)
	l.expect(l.apply(chosenFile), "floating-ip/a created")
	l.decide("gw1", firstMAC)
	return l
}

func TestEveryKindIsStoredAsBeforeWhenItIsWrittenBack(t *testing.T) {
	t.Parallel()
	l := startWithStatus(t)
	before, count := l.spec(), 0
	for _, k := range Kinds {
		if k.store == nil {
			continue
		}
		objects, err := k.store.list(t.Context(), l.admin)
		if l.check(err); len(objects) == 0 {
			t.Errorf("chosenFile has no %s", k.Singular)
		}
		shown, _, err := l.run(l.admin, "", l.get(k, YAML))
		l.check(err)
		l.expect(l.apply(shown), `^(\S+ unchanged\n)+$`)
		for key, o := range objects {
			path := k.store.DeleteRequest(key).Path
			if k == nodes {
				path, o = strings.TrimSuffix(path, "/"+key), map[string][]any{"nodes": {o}}
			}
			body, err := json.Marshal(o)
			l.check(err)
			_, err = l.admin.Write(t.Context(), http.MethodPut, path, body)
			l.check(err)
			count++
		}
	}
	if after := l.spec(); !slices.Equal(before, after) || count != len(before) {
		t.Errorf("after %d writes the store has\n%s\nwant\n%s", count, strings.Join(after, "\n"), strings.Join(before, "\n"))
	}
}

func TestARoutersStatusStaysStatusEvenIfItChangesBeforeTheWrite(t *testing.T) {
	t.Parallel()
	l := startWithStatus(t)
	for name, write := range routerWriters {
		for _, changes := range []bool{false, true} {
			l.decide("gw1", firstMAC)
			want := *l.db.Snapshot().Router("r")
			write(l, func(text string) string {
				if changes {
					l.decide("gw2", secondMAC)
				}
				return strings.Replace(text, "first", "first again", 1)
			})
			got := *l.db.Snapshot().Router("r")
			want.Meta, want.Description = got.Meta, new(*want.Description+" again")
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s: stored %+v with %+v, want %+v with %+v", name, got, got.Peer, want, want.Peer)
			}
		}
	}
}

func TestAGatewayAndAMACThatAUserWritesCount(t *testing.T) {
	t.Parallel()
	l := startWithStatus(t)
	auto := strings.Replace(chosenFile, "enableSnat:", "peerRouter: {mac: auto}, enableSnat:", 1)
	expect := func(when, written, inUse string) {
		t.Helper()
		db := l.db.Snapshot()
		r := db.Router("r")
		got := decide.PeerMAC(r, db.RouterStatus("r"))
		if !strings.EqualFold(r.Peer.MAC.String(), written) || !strings.EqualFold(got.String(), inUse) {
			t.Errorf("%s: %s is written and %s in use, want %s and %s", when, r.Peer.MAC, got, written, inUse)
		}
	}
	for name, write := range routerWriters {
		l.decide("gw1", firstMAC)
		writes := l.db.Snapshot().Router("r").GatewayWrite
		write(l, strings.NewReplacer(firstMAC, secondMAC, "gw1", "gw2").Replace)
		if r := l.db.Snapshot().Router("r"); r.Gateway != "gw2" || r.GatewayWrite != writes+1 {
			t.Errorf("%s: gateway %q, write %d", name, r.Gateway, r.GatewayWrite)
		}
		expect(name, secondMAC, secondMAC)
		l.decide("gw2", secondMAC)
		l.expect(l.diff(auto), `\n-  mac: `+secondMAC+`\n`)
		l.expect(l.apply(chosenFile), "router/r configured")
		l.expect(l.apply(auto), "router/r unchanged")
		expect("auto", model.MAC{}.String(), secondMAC)
	}
	fixed := strings.Replace(auto, "{mac: auto},", "{mac: '"+secondMAC+"'}, gateway: gw2,", 1)
	l.expect(l.apply(fixed), "router/r configured")
	expect("the learned MAC is written", secondMAC, secondMAC)
	l.decide("gw2", secondMAC)
	l.expect(l.apply(fixed), "router/r unchanged")
}

func TestDiffPrintsAUnifiedDiffAndNothingElse(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const network = "{name: a, type: FLAT, cidr: 10.0.0.0/24, ipPool: 10.0.0.2-10.0.0.254, mtu: 1500}"
	l.expect(l.diff(network), `^--- live/network/a\n\+\+\+ file/network/a\n@@ -0,0 \+1,10 @@\n(\+.*\n){10}$`)
	l.expect(l.apply(network), "created")
	l.expect(l.diff(strings.Replace(network, "1500", "1400", 1)),
		`^--- live/network/a\n\+\+\+ file/network/a\n@@ -1,7 \+1,7 @@\n( .*\n){3}-mtu: 1500\n\+mtu: 1400\n( .*\n){3}$`)
}
