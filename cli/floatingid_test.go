package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
)

// startTenants returns a server on which blue and red each have a VM web, and the routers edge and second.
func startTenants(t *testing.T) *liveServer {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply("networks: [{name: out, type: FLAT, cidr: 192.0.2.0/24, ipPool: 192.0.2.2-192.0.2.254}]"), "created")
	for i, tenant := range []string{"blue", "red"} {
		l.expect(l.apply(fmt.Sprintf(`networks: [{name: %[1]s/app, cidr: 10.%[2]d.0.0/24}]
routers: [{name: %[1]s/edge, internal: [%[1]s/app], external: out}, {name: %[1]s/second, internal: [], external: out}]
ports: [{vmName: web, networkId: %[1]s/app, macAddress: "02:00:00:00:00:0%[2]d", ipAddress: 10.%[2]d.0.5}]`, tenant, i+1)), `port/\S+ created`)
	}
	return l
}

func webBehind(routers ...string) string {
	text := "floating-ips:\n"
	for _, r := range routers {
		text += "- {vmName: web, routerName: " + r + ", fixedIp: auto}\n"
	}
	return text
}

// expectFloatingIPs compares the stored ones with texts of the form ID>ROUTER.
func (l *liveServer) expectFloatingIPs(want ...string) {
	l.t.Helper()
	var got []string
	for f := range l.db.Snapshot().FloatingIPs() {
		got = append(got, f.ID+">"+f.RouterName)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		l.t.Errorf("the floating IPs are %q, want %q", got, want)
	}
}

func (l *liveServer) waitFor(state State, file string) command {
	return l.withFile(file, func(s Session, ctx context.Context, m Manifest) error {
		return s.WaitAll(ctx, m, Condition{State: state})
	})
}

func dryRun(mode DryRun, cmd command) command {
	return func(s Session) error {
		s.DryRun = mode
		return cmd(s)
	}
}

func TestAFileNeverTakesAnotherTenantsFloatingIP(t *testing.T) {
	l := startTenants(t)
	blue, red := webBehind("blue/edge"), webBehind("red/edge")
	l.expect(l.apply(blue), "floating-ip/web created\n$")
	before := l.db.Snapshot().FloatingIP("web")

	l.expect(l.withFile(red, Session.DeleteAll), "^$")
	l.expect(l.waitFor(Created, red), `there is no floating-ip "red/web"`)
	l.expect(l.diff(red), `(?s)--- live/floating-ip/red/web\n.*\+id: red/web\n`)
	l.expect(dryRun(DryRunServer, l.apply(red)), `floating-ip/red/web created \(dry run\)\n$`)
	l.expect(l.apply(red), "floating-ip/red/web created\n$")
	l.expect(l.apply(red), "^floating-ip/red/web unchanged\n$")
	l.expect(l.apply(blue), "^floating-ip/web unchanged\n$")
	l.expect(l.diff(red), "^$")
	l.expect(l.waitFor(Created, red), "^floating-ip/red/web condition met\n$")
	if own := l.db.Snapshot().FloatingIP("red/web"); own.FloatingIP == before.FloatingIP || own.FixedIP.String() != "10.2.0.5" {
		t.Errorf("red has %+v", own)
	}
	l.expect(l.withFile(red, Session.DeleteAll), "floating-ip/red/web deleted\n$")
	l.expect(l.waitFor(Deleted, red), "condition met")
	if after := l.db.Snapshot().FloatingIP("web"); after == nil || after.Modified != before.Modified {
		t.Errorf("blue had %+v, and has %+v", before, after)
	}
}

func TestAQualifiedIDOutlivesTheShortOne(t *testing.T) {
	l := startTenants(t)
	blue, red := webBehind("blue/edge"), webBehind("red/edge")
	l.expect(l.apply(blue), "created")
	l.expect(l.apply(red), "created")
	l.expect(l.withFile(blue, Session.DeleteAll), "floating-ip/web deleted")
	l.expect(l.apply(red), "^floating-ip/red/web unchanged\n$")
	l.expect(l.withFile(red, Session.DeleteAll), "floating-ip/red/web deleted")
	l.expectFloatingIPs()
}

func TestTenantsInOneFileGetAFloatingIPEach(t *testing.T) {
	l := startTenants(t)
	both := webBehind("blue/edge", "red/edge")
	l.expect(dryRun(DryRunClient, l.apply(both)), `(?s)floating-ip/web valid.*floating-ip/red/web valid`)
	l.expect(l.apply(both), "red/web created")
	l.expect(l.apply(webBehind("red/edge", "blue/edge")), "^floating-ip/red/web unchanged\nfloating-ip/web unchanged\n$")
	l.expectFloatingIPs("red/web>red/edge", "web>blue/edge")
	l.expect(l.withFile(both, Session.DeleteAll), "deleted")
	l.expectFloatingIPs()

	// A written id goes before a default one, wherever it stands.
	l.expect(l.apply(webBehind("red/edge")+"- {id: web, routerName: blue/edge}"), "red/web created")
	l.expectFloatingIPs("red/web>red/edge", "web>blue/edge")
}

func TestATenantCannotDefineAFloatingIPTwice(t *testing.T) {
	l := startTenants(t)
	for _, file := range []string{
		webBehind("red/edge", "red/edge"), webBehind("red/edge", "red/second"), webBehind("red/edge") + "- {id: web, routerName: red/edge}",
	} {
		for _, mode := range []DryRun{DryRunClient, ""} {
			l.expect(dryRun(mode, l.apply(file)), "^error: .*defined twice.*nothing was changed")
		}
	}
	l.expect(l.apply(webBehind("blue/edge", "red/edge", "red/second")), "^error: .*write one; nothing was changed")
	l.expectFloatingIPs()
}

func TestAFloatingIPMovesWithinANamespaceOrByForce(t *testing.T) {
	l := startTenants(t)
	l.expect(l.apply(webBehind("blue/edge", "red/edge")), "created")
	l.expect(l.apply("floating-ips: [{vmName: web, routerName: blue/second}, {vmName: web, routerName: red/second}]"), "configured")
	l.expectFloatingIPs("red/web>red/second", "web>blue/second")
	move := l.apply("floating-ips: [{id: web, vmName: web, routerName: red/edge, fixedIp: auto}]")
	l.expect(move, `^error: .*belongs to namespace "blue"`)
	l.expect(forced(move), "configured")
	l.expectFloatingIPs("red/web>red/second", "web>red/edge")
}

func TestADefaultIDDoesNotReplaceAFloatingIPThatWasGivenTheQualifiedOne(t *testing.T) {
	l := startTenants(t)
	red := webBehind("red/edge")
	l.expect(l.apply("floating-ips: [{id: red/web, vmName: web, routerName: red/second}]"), "created")
	l.expect(l.apply(red), `(?s)"red/web" of router "red/second" stays.*floating-ip/web created`)
	l.expect(l.withFile(red, Session.DeleteAll), "floating-ip/web deleted")

	l.expect(l.apply(webBehind("blue/edge")+"- {id: red/web, vmName: db, routerName: red/edge}"), "floating-ip/web created")
	for _, cmd := range []command{l.apply(red), l.withFile(red, Session.DeleteAll), l.waitFor(Created, red)} {
		l.expect(cmd, `^error: .*line 2: .*id has no default.*"red/web" is taken too`)
	}
}

func TestTenantsBehindRoutersWithoutANamespaceKeepTheirFloatingIPs(t *testing.T) {
	l := startTenants(t)
	l.expect(l.apply(`routers: [{name: blue/edge, internal: []}, {name: red/edge, internal: []},
  {name: shared, internal: [blue/app, red/app], external: out}, {name: own, internal: [], external: out}]`), "router/own created")
	const file = "floating-ips: [{vmName: web, routerName: %s, fixedIp: %s}]"
	l.expect(l.apply(fmt.Sprintf(file, "shared", "10.1.0.5")), "floating-ip/web created")
	l.expect(l.apply(fmt.Sprintf(file, "shared", "10.2.0.5")), "floating-ip/red/web created")
	l.expect(l.apply(webBehind("shared")), "^floating-ip/web unchanged")
	l.expect(l.withFile(fmt.Sprintf(file, "shared", "10.3.0.5"), Session.DeleteAll), "^$") // of a tenant whose network is gone

	// The router is new, and the network leaves the former one in the same file.
	l.expect(l.apply("routers: [{name: shared, internal: [red/app], external: out}, {name: new, internal: [blue/app], external: out}]\n"+webBehind("new")),
		"floating-ip/web configured")
	l.expectFloatingIPs("red/web>shared", "web>new")

	l.expect(l.apply("floating-ips: [{vmName: db, routerName: blue/second}, {vmName: db, routerName: own}]"), "floating-ip/db@global created")
	l.expect(l.withFile("floating-ips: [{vmName: db, routerName: own}]", Session.DeleteAll), "floating-ip/db@global deleted")
}

func TestAnAddressAsDefaultIDStaysWithItsTenant(t *testing.T) {
	l := startTenants(t)
	const file = "floating-ips: [{floatingIp: 192.0.2.77, routerName: %s/edge}]"
	l.expect(l.apply(fmt.Sprintf(file, "blue")), "floating-ip/192.0.2.77 created")
	l.expect(l.apply(fmt.Sprintf(file, "red")), `^error: .*192\.0\.2\.77.*nothing was changed`)
	l.expectFloatingIPs("192.0.2.77>blue/edge")
}

func TestTheOtherDefaultsOfTenantsDoNotCollide(t *testing.T) {
	l := startTenants(t)
	const file = `security-groups: [{name: TENANT/web, rules: [{direction: ingress}]}]
loadbalancers: [{name: TENANT/web, networkId: TENANT/app, rules: [{protocol: ICMP}]}]`
	blue, red := strings.ReplaceAll(file, "TENANT", "blue"), strings.ReplaceAll(file, "TENANT", "red")
	l.expect(l.apply(blue), "created")
	l.expect(l.apply(red), "created")
	l.expect(l.withFile(red, Session.DeleteAll), "deleted")
	l.expect(l.diff(blue), "^$")
	db := l.db.Snapshot()
	if db.Len(model.KindSecurityGroup) != 1 || db.Router("blue/edge").MAC == db.Router("red/edge").MAC ||
		db.Network("blue/app").SegmentID == db.Network("red/app").SegmentID {
		t.Error("the tenants share a group, a router's MAC or a segment")
	}
}
