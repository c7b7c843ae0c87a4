package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/model"
)

// pruning gives a command --prune with -n, or with -A for the empty namespace.
func pruning(namespace string, cmd command) command {
	return func(s Session) error {
		s.Prune, s.Namespace, s.AllNamespaces = true, namespace, namespace == ""
		return cmd(s)
	}
}

func tenantFile(name string, number int) string {
	return strings.NewReplacer("T/", name+"/", "NN", fmt.Sprintf("%02x", number)).Replace(`
networks: [{name: T/app, cidr: 10.0.0.0/24}]
security-groups: [{name: T/all, rules: [{direction: egress}, {direction: ingress}]}]
routers: [{name: T/edge, internal: [T/app], external: out, enableSnat: true}]
ports:
- {vmName: web, macAddress: "02:00:00:00:NN:01", networkId: T/app, ipAddress: 10.0.0.11, securityGroups: [T/all]}
- {vmName: db, macAddress: "02:00:00:00:NN:02", networkId: T/app, ipAddress: auto, securityGroups: [T/all]}
loadbalancers: [{name: T/shop, networkId: T/app, members: [10.0.0.11], rules: [{protocol: TCP, portRangeMin: 80, portRangeMax: 80}]}]
floating-ips: [{vmName: web, routerName: T/edge, fixedIp: auto}]
`)
}

func startRedAndBlue(t *testing.T) *liveServer {
	l := startServer(t)
	l.output("networks: [" + outside + "]\nnodes: [{hostname: w, managementIp: 127.0.0.1}]")
	l.output(tenantFile("red", 1))
	l.output(tenantFile("blue", 2))
	return l
}

func TestPruneDeletesWhatTheFilesLackInOneNamespace(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	revision, err := l.store.Create(t.Context(), &model.SecurityGroup{ID: "red/team", Origin: model.Origin{Kind: "SecurityGroup.kvnet.io"}})
	l.check(err)
	l.check(l.db.WaitRevision(t.Context(), revision))
	before := l.spec()
	withoutFloatingIP, _, _ := strings.Cut(tenantFile("red", 1), "floating-ips:")

	l.expect(l.diff(withoutFloatingIP), "^$")
	l.expect(pruning("red", l.diff(withoutFloatingIP)), `^--- live/floating-ip/web\n\+\+\+ file/floating-ip/web\n@@.*\n(-.*\n)+$`)
	l.expect(dryRun(DryRunServer, pruning("red", l.apply(withoutFloatingIP))), `^floating-ip/web deleted \(dry run\)\n`)
	l.expect(pruning("red", l.apply(withoutFloatingIP)), `^floating-ip/web deleted\n(\S+ unchanged\n)+$`)
	if after := l.spec(); len(after) != len(before)-1 || l.db.Snapshot().FloatingIP("web") != nil {
		t.Errorf("the store has\n%s", strings.Join(after, "\n"))
	}

	// The new port needs the old one's address, and the new router the old one's network.
	renamed := strings.NewReplacer("01:01", "01:09", "red/edge", "red/gateway").Replace(tenantFile("red", 1))
	l.output(tenantFile("red", 1))
	l.expectRefusal(l.apply(renamed), "is in use by")
	l.expect(pruning("red", l.apply(renamed)), `(?s)01:01 deleted.*floating-ip/web configured.*router/red/edge deleted.*router/red/gateway created`)
	l.expect(pruning("red", l.diff(renamed)), "^$")

	l.expect(pruning("", l.apply(outside)), "network/blue/app deleted")
	if after := l.spec(); len(after) != 3 || l.db.Snapshot().SecurityGroup("red/team") == nil || l.db.Snapshot().Node("w") == nil {
		t.Errorf("the store has\n%s", strings.Join(after, "\n"))
	}
}

func TestPruneDeletesNothingIfTheServerWouldRefuseAWrite(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	l.expectRefusal(pruning("red", l.apply("networks: [{name: red/app, cidr: 10.0.0.0/24}]\nrouters: [{name: red/edge, internal: [red/app, blue/app]}]")), "is in use by router blue/edge")
}

func TestFilesThatWereNotReadDeleteNothing(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	l.expectRefusal(pruning("red", l.apply("networks: []")), "kvnet delete all --all -n red;")
	l.expectRefusal(pruning("red", l.apply(tenantFile("blue", 2))), "no object in namespace red, so --prune would delete all that it has; they have objects in blue;")
	l.expectRefusal(pruning("rde", l.apply(tenantFile("red", 3))), "they have objects in red;")
	l.expectRefusal(pruning("red", l.apply(outside)), "their objects have no namespace")

	dir := t.TempDir()
	most, rest, _ := strings.Cut(tenantFile("red", 1), "floating-ips:")
	for name, text := range map[string]string{"red.yaml": most, "public/ips/web.yaml": "floating-ips:" + rest, "docs/README.md": "", ".git/a.json": ""} {
		l.check(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		l.check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	apply := func(paths ...string) command {
		return pruning("red", func(s Session) error {
			m, err := ReadManifest(paths, nil, nil)
			l.check(err)
			return s.Apply(t.Context(), m)
		})
	}
	l.expectRefusal(apply(dir), "ips/web.yaml; give it its own -f")
	l.expect(apply(dir, filepath.Join(dir, "public/ips")), `^(\S+ unchanged\n)+$`)

	for name, refusal := range map[string]string{
		"ports.yaml":            "ports.yaml: it is empty",
		"ports.yaml.txt":        "ports.yaml.txt: it is not read",
		"ports.JSON.bak":        "ports.JSON.bak: it is not read",
		"red.yaml.txt":          "red.yaml.txt: it is not read",
		"public/ports.yaml.txt": "ports.yaml.txt: it is not read",
		"red.yaml.orig":         "",
		"red.yaml.~1~":          "",
		"red.yaml~":             "",
		".ports.yaml.swp":       "",
		"notes.txt":             "",
	} {
		file := filepath.Join(dir, name)
		l.check(os.WriteFile(file, nil, 0o600))
		if cmd := apply(dir, filepath.Join(dir, "public/ips")); refusal != "" {
			l.expectRefusal(cmd, refusal)
		} else {
			l.expect(cmd, `^(\S+ unchanged\n)+$`)
		}
		l.check(os.Remove(file))
	}
}

func TestPruneWritesToNoOtherNamespace(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	green := func(more string) command {
		return pruning("green", l.apply(tenantFile("green", 3)+"---\n"+more))
	}
	const changedGroup = "security-groups: [{name: red/all, rules: [{direction: egress}]}]"
	for _, missed := range []string{
		changedGroup,
		"networks: [{name: red/app, cidr: 10.0.0.0/16}]",
		"networks: [{name: red/new, cidr: 10.1.0.0/24}]",
		"routers: [{name: red/edge, internal: [red/app], external: out}]",
		`ports: [{vmName: new, macAddress: "02:00:00:00:03:09", networkId: red/app}]`,
		"loadbalancers: [{name: new, networkId: red/app}]",
		"floating-ips: [{vmName: db, routerName: red/edge, fixedIp: auto}]",
	} {
		l.expectRefusal(green(missed), `it belongs to namespace "red", but -n selects "green"`)
	}
	l.expect(green(tenantFile("red", 1)), "security-group/red/all unchanged")
	l.expect(green("networks: [{name: shared, cidr: 10.2.0.0/24}]"), "network/shared created")
	l.expect(green("networks: [{name: shared, cidr: 10.2.0.0/24, mtu: 1300}]"), "network/shared configured")
	l.output("networks: [{name: kvnet.io/lan, cidr: 10.3.0.0/24}]")
	l.expect(green(`ports: [{vmName: new, macAddress: "02:00:00:00:03:09", networkId: kvnet.io/lan}]`), "03:09 created")
	l.expect(forced(green(changedGroup)), "security-group/red/all configured")
}

func TestPruneSaysThatItWouldDeleteWhatTheFilesNeed(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	l.expectRefusal(pruning("", l.apply(tenantFile("red", 1))), `external: network "out" is not in the files, so --prune would delete it`)
	for _, fields := range []string{"fixedIp: 10.0.0.11", "fixedIp: auto, networkName: out"} {
		l.expectRefusal(pruning("red", l.apply("floating-ips: [{vmName: web, routerName: red/edge, "+fields+"}]")), `router "red/edge" is not in the files`)
	}
}

// shown returns all objects as REST shows them.
func (l *liveServer) shown() (out []string) {
	for _, k := range WritableKinds() {
		objects, err := k.store.list(context.Background(), l.admin)
		l.check(err)
		for key, o := range objects {
			text, err := json.Marshal(o)
			l.check(err)
			out = append(out, k.Singular+"/"+key+" "+string(text))
		}
	}
	slices.Sort(out)
	return out
}

// drawnSite is a file that a fresh server accepts.
type drawnSite struct {
	text strings.Builder
	// allocated has the fields that the file leaves to the server, by KIND/KEY.
	allocated map[string][]string
}

// drawSite draws few objects from few names, so that the files of a sequence rename, move, renumber and drop each other's.
// An object's written address is its own in every file, because one that it has kept from an earlier file would be refused.
func drawSite(r *rand.Rand) *drawnSite {
	d := &drawnSite{allocated: map[string][]string{}}
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	maybe := func(field string) string { return pick("", ", "+field) }
	add := func(kind, key, fields string, allocated ...string) {
		fmt.Fprintf(&d.text, "- {kind: %s, %s}\n", kind, fields)
		d.allocated[kind+"/"+key] = allocated
	}
	// orAuto returns a value or auto, and notes the field in the latter case.
	orAuto := func(value, field string, allocated *[]string) string {
		if r.IntN(2) == 0 {
			return value
		}
		*allocated = append(*allocated, field)
		return autoAddress
	}
	lan := pick("192.0.2", "192.0.2", "198.51.100")
	add("network", "out", fmt.Sprintf("name: out, physicalNetwork: lan, cidr: %s.0/24, ipPool: %[1]s.100-%[1]s.199", lan)+maybe("gatewayIp: "+lan+".254"))
	add("security-group", "red/all", "id: red/all, rules: [{direction: egress}"+maybe("{direction: ingress, protocol: TCP}")+"]"+maybe("name: all"))
	if r.IntN(2) == 0 {
		add("firewall-policy", "p", "name: p, priority: 1, action: Deny, rules: [{direction: egress, protocol: UDP}]")
	}
	router, subnets := pick("red/edge", "red/edge", "red/hub"), map[string]string{}
	var ids []string
	for i, id := range []string{"red/a", "red/b", "red/c"} {
		if i > 0 && r.IntN(3) == 0 {
			continue
		}
		var allocated []string
		ids, subnets[id] = append(ids, id), fmt.Sprintf("10.%s.%d", pick("1", "1", "2"), i)
		add("network", id, fmt.Sprintf("name: %s, cidr: %s.0/24, ipPool: %[2]s.100-%[2]s.%s, segmentId: %s", id, subnets[id], pick("150", "199"), orAuto(fmt.Sprint(i+1), "segmentId", &allocated))+
			maybe("mtu: 1300")+maybe("defaultRoute: false")+maybe("type: GENEVE")+maybe("gatewayIp: "+subnets[id]+".254")+maybe("dnses: [192.0.2.53]"), allocated...)
	}
	add("router", router, fmt.Sprintf("name: %s, internal: [%s], external: out", router, strings.Join(ids, ", "))+maybe("enableSnat: true")+
		pick("", ", peerRouter: {ip: "+lan+".253}", `, peerRouter: {mac: "02:00:00:00:09:09"}`), "mac", "external")
	for i := range 3 {
		if r.IntN(4) == 0 {
			continue
		}
		var allocated, ofFloating []string
		network, mac := pick(ids...), fmt.Sprintf("02:00:00:00:0%s:0%d", pick("0", "0", "1"), i)
		address := orAuto(fmt.Sprintf("%s.1%d", subnets[network], i), "ipAddress", &allocated)
		if r.IntN(5) == 0 {
			address = ""
		}
		add("port", mac, fmt.Sprintf("vmName: vm%d, macAddress: %q, networkId: %s", i, mac, network)+maybe("securityGroups: [red/all]")+
			strings.TrimSuffix(", ipAddress: "+address, ", ipAddress: "), allocated...)
		if id := fmt.Sprint(pick("f", "f", "g"), i); address != "" && r.IntN(2) == 0 {
			if address == autoAddress {
				ofFloating = []string{"fixedIp"}
			}
			public := orAuto(fmt.Sprintf("%s.1%d", lan, i), "floatingIp", &ofFloating)
			add("floating-ip", id, fmt.Sprintf("id: %s, vmName: vm%d, routerName: %s, fixedIp: auto, floatingIp: %s", id, i, router, public), ofFloating...)
		}
	}
	if name := pick("", "shop", "store"); name != "" {
		var allocated []string
		network := pick(ids...)
		add("loadbalancer", name, fmt.Sprintf("name: %s, networkId: %s, vip: %s", name, network, orAuto(subnets[network]+".20", "vip", &allocated))+
			maybe("sessionAffinity: 60")+maybe("rules: [{protocol: TCP, portRangeMin: 80, portRangeMax: 80}]"), allocated...)
	}
	return d
}

// withoutAllocated returns a server's objects without the values that the file leaves to it.
func (d *drawnSite) withoutAllocated(l *liveServer) (out []string) {
	for _, line := range l.shown() {
		name, text, _ := strings.Cut(line, " ")
		var fields map[string]any
		l.check(json.Unmarshal([]byte(text), &fields))
		for _, field := range d.allocated[name] {
			delete(fields, field)
		}
		out = append(out, fmt.Sprint(name, fields))
	}
	return out
}

// expectUsableAddresses checks what withoutAllocated hides.
func (l *liveServer) expectUsableAddresses() {
	l.t.Helper()
	db := l.db.Snapshot()
	for _, kind := range []model.Kind{model.KindPort, model.KindRouter, model.KindLoadBalancer, model.KindFloatingIP} {
		for o := range db.Objects(kind) {
			for _, h := range db.AddressesOf(o) {
				if !db.Network(h.Network).Prefix().Contains(h.Addr) || len(slices.Collect(db.AddressConflicts(h))) > 0 {
					l.t.Errorf("%s cannot use %s", model.RefOf(o), h.Addr)
				}
			}
			if f, ok := o.(*model.FloatingIP); ok && db.PortOfFloatingIP(f) == nil {
				l.t.Errorf("%s leads to no VM", model.RefOf(f))
			}
		}
	}
}

func TestAfterPruneOnlyTheLastFileCounts(t *testing.T) {
	t.Parallel()
	files := 300
	if testing.Short() {
		files = 25
	}
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	l, fresh := startServer(t), startServer(t)
	previous := ""
	for range files {
		d := drawSite(r)
		file := d.text.String()
		fresh.expect(func(s Session) error {
			s.AllNamespaces = true
			return s.DeleteKinds(t.Context(), WritableKinds())
		}, "")
		fresh.output(file)
		if out, _, err := l.run(l.admin, "", pruning("", l.apply(file))); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		if got, want := d.withoutAllocated(l), d.withoutAllocated(fresh); !slices.Equal(got, want) {
			t.Errorf("the store has\n%s\nand a fresh one\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		l.expectUsableAddresses()
		for _, namespace := range []string{"", "red"} {
			if out, wrote, err := l.run(l.admin, "", pruning(namespace, l.apply(file))); err != nil || wrote || strings.Count(out, " unchanged\n") != len(d.allocated) {
				t.Errorf("a second apply: %v\n%s", err, out)
			}
		}
		if t.Failed() {
			t.Fatalf("the file is\n%s\nand the one before it\n%s", file, previous)
		}
		previous = file
	}
}

// BenchmarkPruneOfOneTenant applies an unchanged tenant. Among 100 it should take at most twice as long as among 10.
func BenchmarkPruneOfOneTenant(b *testing.B) {
	for _, tenants := range []int{10, 100} {
		b.Run(fmt.Sprint(tenants), func(b *testing.B) {
			l := startServer(b)
			l.output("{name: out, physicalNetwork: lan, cidr: 198.18.0.0/16, ipPool: 198.18.1.0-198.18.9.0}")
			for i := range tenants {
				l.output(tenantFile(fmt.Sprint("t", i), i))
			}
			for b.Loop() {
				if out, wrote, err := l.run(l.admin, "", pruning("t7", l.apply(tenantFile("t7", 7)))); err != nil || wrote {
					b.Fatalf("%v\n%s", err, out)
				}
			}
		})
	}
}
