package cli

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/northbound/client"
)

func forced(cmd command) command {
	return func(s Session) error {
		s.Force = true
		return cmd(s)
	}
}

// expectRefusal expects an error that contains a text, and no write.
func (l *liveServer) expectRefusal(cmd command, want string) {
	l.t.Helper()
	out, wrote, err := l.run(l.admin, "", cmd)
	if err == nil || wrote || !strings.Contains(err.Error(), want) {
		l.t.Errorf("got %v, wrote %t, want a refusal with %q\n%s", err, wrote, want, out)
	}
}

const outside = "{name: out, physicalNetwork: lan, cidr: 192.0.2.0/24, ipPool: 192.0.2.100-192.0.2.199}"

func TestAPhysicalNetworkHasNoDefaultPool(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	for _, fields := range []string{"physicalNetwork: flt", "type: FLAT", "type: VLAN, segmentId: 7, ipPool: {}"} {
		file := "{name: office, cidr: 192.168.10.0/24, " + fields + "}"
		for _, cmd := range []command{l.apply(file), l.diff(file), dryRun(DryRunClient, l.apply(file))} {
			l.expectRefusal(cmd, "ipPool is required")
		}
	}
	l.expect(l.apply("{name: egress, physicalNetwork: kvnet-egress, cidr: 169.254.192.0/18}"), "created")
}

func TestARemovedLineReturnsToItsDefault(t *testing.T) {
	t.Parallel()
	const short = `
nodes: [{hostname: w, managementIp: 127.0.0.1}]
networks: [{networkId: app, cidr: 10.0.0.0/24, segmentId: 7}, ` + outside + `]
security-groups: [{id: g, rules: []}]
routers: [{name: r, mac: "02:00:00:00:01:01", external: out}]
ports: [{vmName: vm, macAddress: "02:00:00:00:00:01", networkId: app}]`
	fresh := startServer(t)
	fresh.expect(fresh.apply(short), "created")
	want := fresh.shown()
	l := startServer(t)
	l.expect(l.apply(short), "created")
	for _, longer := range [][2]string{
		{"segmentId: 7", "defaultRoute: false"}, {"segmentId: 7", "mtu: 1300"}, {"segmentId: 7", "ipPool: 10.0.0.5-10.0.0.9"},
		{"segmentId: 7", "gatewayIp: 10.0.0.254"}, {"segmentId: 7", "type: GRE"}, {"segmentId: 7", "name: other"},
		{"physicalNetwork: lan", "gatewayIp: 192.0.2.9"}, {"rules: []", "name: other"},
		{"external: out", "peerRouter: {ip: 192.0.2.9}"}, {"external: out", `peerRouter: {mac: "02:00:00:00:09:09"}`},
		{`00:01", networkId: app`, "ipAddress: auto"}, {"127.0.0.1", "dataIp: 127.0.0.2"}, {"127.0.0.1", "type: MASTER"},
	} {
		l.expect(l.apply(strings.Replace(short, longer[0], longer[0]+", "+longer[1], 1)), "configured")
		l.expect(l.apply(short), "configured")
		if got := l.shown(); !slices.Equal(got, want) {
			t.Errorf("after %s:\n%s\nwant\n%s", longer[1], strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

func TestARenumberedFileGetsNewAddresses(t *testing.T) {
	t.Parallel()
	const file = `
networks: [{name: app, cidr: 10.30.0.0/24}, ` + outside + `]
routers: [{name: r, internal: [app], external: out}]
ports:
- {vmName: web, macAddress: "02:00:00:00:00:01", networkId: app, ipAddress: auto}
- {vmName: db, macAddress: "02:00:00:00:00:02", networkId: app, ipAddress: 10.30.0.200}
loadbalancers: [{name: shop, networkId: app, members: []}]
floating-ips: [{vmName: web, routerName: r, fixedIp: auto}]`
	l := startServer(t)
	l.expect(l.apply(file), "floating-ip/web created")
	public := l.db.Snapshot().FloatingIP("web").FloatingIP
	renumbered := strings.Replace(file, "10.30.0.0/24", "10.40.0.0/24", 1)
	l.expect(l.diff(renumbered), `(?s)\+ipAddress: auto\n.*\+vip: auto\n.*\+fixedIp: auto\n`)
	l.expect(l.apply(renumbered), `outside of its cidr(?s).*floating-ip/web configured`)
	l.expect(l.diff(renumbered), "^$")
	db := l.db.Snapshot()
	prefix, web, f := db.Network("app").Prefix(), db.PortByKey("02:00:00:00:00:01"), db.FloatingIP("web")
	if !prefix.Contains(web.IP) || !prefix.Contains(db.LoadBalancer("shop").VIP) || f.FixedIP != web.IP || f.FloatingIP != public ||
		db.PortByKey("02:00:00:00:00:02").IP.String() != "10.30.0.200" {
		t.Errorf("the store has\n%s", strings.Join(l.spec(), "\n"))
	}
}

func TestAFileHandsAValueOverInEitherOrderOrSwapsIt(t *testing.T) {
	t.Parallel()
	const site = "networks: [{name: a, cidr: 10.1.0.0/24}, {name: b, cidr: 10.2.0.0/24}, {name: c, cidr: 10.3.0.0/24}, " + outside + "]\n"
	for _, c := range []struct {
		kind, object string // in which N is the object's number, and V its value
		values       [3]string
	}{
		{"ports", `{vmName: vmN, macAddress: "02:00:00:00:00:0N", networkId: a, ipAddress: V}`, [3]string{"10.1.0.5", "10.1.0.6", "10.1.0.7"}},
		{"floating-ips", `{id: fN, routerName: r, networkName: out, floatingIp: V}`, [3]string{"192.0.2.5", "192.0.2.6", "192.0.2.7"}},
		{"routers", `{name: rN, internal: [V]}`, [3]string{"a", "b", "c"}},
		{"networks", `{name: nN, cidr: 10.9.0.0/24, segmentId: V}`, [3]string{"1", "2", "3"}},
		{"loadbalancers", `{name: lN, networkId: a, vip: 10.1.0.9, rules: [{protocol: TCP, portRangeMin: V, portRangeMax: V}]}`, [3]string{"1", "2", "3"}},
	} {
		l := startServer(t)
		l.expect(l.apply(site), "created")
		file := func(first, second int) command {
			object := func(number string, value int) string {
				return regexp.MustCompile(`\bV\b`).ReplaceAllString(regexp.MustCompile(`N\b`).ReplaceAllString(c.object, number), c.values[value])
			}
			return l.apply(c.kind + ": [" + object("1", first) + ", " + object("2", second) + "]")
		}
		l.expect(file(0, 1), "(?s)created.*created")
		l.expect(file(1, 2), `(?s)2 configured.*1 configured\n$`)
		l.expect(file(0, 1), `(?s)1 configured.*2 configured\n$`)
		l.expect(file(1, 0), `(?s)1 configured.*2 configured\n$`)
		l.expect(file(1, 0), `^(\S+ unchanged\n){2}$`)
		l.expectRefusal(file(1, 1), "is in use by")
	}
}

func TestACopiedFileDoesNotChangeAnotherTenantsObject(t *testing.T) {
	t.Parallel()
	for _, separator := range []string{"/", "-"} {
		l := startServer(t)
		of := func(tenant, file string) string { return strings.ReplaceAll(file, "T/", tenant+separator) }
		l.expect(l.apply(outside), "created")
		for _, tenant := range []string{"blue", "red"} {
			l.expect(l.apply(of(tenant, `
networks: [{name: T/app, cidr: 10.0.0.0/24}, {name: T/web, cidr: 10.1.0.0/24}, {name: T/db, cidr: 10.2.0.0/24}]
routers: [{name: T/edge, internal: [T/app, T/web], external: out}]`)), "edge created")
		}
		owner := map[string]string{"/": `namespace "blue"`, "-": `router "blue-edge"`}[separator]
		files := []string{
			`ports: [{vmName: vm, macAddress: "02:00:00:00:00:01", networkId: T/app, ipAddress: auto}]`,
			`loadbalancers: [{name: shop, networkId: T/app}]`,
			`floating-ips: [{id: www, routerName: T/edge}]`,
			map[string]string{"/": `routers: [{name: inner, internal: [T/db]}]`, "-": `floating-ips: [{vmName: web, routerName: T/edge}]`}[separator],
		}
		for _, file := range files {
			l.expect(l.apply(of("blue", file)), "created")
			l.expectRefusal(l.apply(of("red", file)), "belongs to "+owner)
			l.expect(l.apply(of("blue", strings.NewReplacer("T/app", "T/web", "vmName: vm", "vmName: renamed").Replace(file))), `(configured|unchanged)\n$`)
			l.expect(forced(l.apply(of("red", file))), `configured\n$`)
		}
	}
}

func TestTenantsJoinAndLeaveASharedRouter(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply("networks: [{name: blue/app, cidr: 10.0.0.0/24}, {name: red/app, cidr: 10.1.0.0/24}]\nrouters: [{name: r, internal: [blue/app]}]"), "r created")
	l.expect(l.apply("routers: [{name: r, internal: [blue/app, red/app]}]"), "configured")
	l.expect(l.apply("routers: [{name: r, internal: [red/app]}]"), "configured")
	l.expect(l.editRouter(strings.NewReplacer("red/app", "blue/app").Replace), "router/r edited")
}

func TestEditDoesNotOverwriteAWriteJustBeforeItsOwn(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply("routers: [{name: r, mac: auto, description: original}]"), "created")
	edit := func(s Session) error {
		return s.Edit(t.Context(), routers, []string{"r"}, func(file string) error {
			t.Cleanup(func() { _ = os.Remove(file) })
			text, err := os.ReadFile(file)
			l.check(err)
			return os.WriteFile(file, []byte(strings.Replace(string(text), "original", "second", 1)), 0o600)
		})
	}
	l.expect(l.through(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			l.expect(l.apply("routers: [{name: r, mac: auto, description: first}]"), "configured")
		}
		return false
	}, edit), "^error: .*router r has changed since it was read")
	if got := *l.db.Snapshot().Router("r").Description; got != "first" {
		t.Errorf("the description is %q", got)
	}
}

func TestTheClientsConditionalWrites(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply("routers: [{name: r, mac: auto}]"), "created")
	r, etag, err := client.Routers.GetWithETag(t.Context(), l.admin, "r")
	l.check(err)
	r.Description = new("first")
	_, err = client.Routers.UpdateIfMatch(t.Context(), l.admin, "r", etag, r)
	l.check(err)
	_, updateErr := client.Routers.UpdateIfMatch(t.Context(), l.admin, "r", etag, r)
	_, deleteErr := client.Routers.DeleteIfMatch(t.Context(), l.admin, "r", etag)
	_, blankErr := client.Routers.DeleteIfMatch(t.Context(), l.admin, "r", "")
	if !client.Refused(updateErr, http.StatusPreconditionFailed) || !client.Refused(deleteErr, http.StatusPreconditionFailed) || blankErr == nil {
		t.Errorf("update: %v; delete: %v; without an ETag: %v", updateErr, deleteErr, blankErr)
	}
}

func TestADryRunNamesUplinksThatCannotWork(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	for fields, want := range map[string]string{
		"phyIntfs: [{network: lan, intf: 'eth1 '}]":                          `phyIntfs\[0\].intf "eth1 " of node w cannot be the name`,
		"phyIntfs: [{network: lan, intf: eth1}, {network: dmz, intf: eth1}]": "physical network lan uses eth1 already",
		"phyIntfs: [{network: int, intf: eth1}]":                             "uses br-int already",
		"phyIntfs: [{network: lan, intf: eth1}], gatewayBridgeName: br-lan":  "the gateway has no external uplink",
		"phyIntfs: [{network: lan, intf: eth1}], gatewayBridgeName: lan":     `^node/w created`,
	} {
		l.expect(dryRun(DryRunServer, l.apply("{hostname: w, managementIp: 127.0.0.1, "+fields+"}")), want)
	}
}
