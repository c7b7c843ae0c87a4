package cli

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/defaults"
)

// commandsOn returns the commands that take the name of an object.
func (l *liveServer) commandsOn(namespace string, k *Kind, name string) []command {
	ctx, names := l.t.Context(), []string{name}
	var out []command
	for _, cmd := range []command{
		func(s Session) error { return s.Get(ctx, k, names) },
		func(s Session) error { return s.Describe(ctx, k, names) },
		func(s Session) error { return s.Wait(ctx, k, names, Condition{State: Created}) },
		dryRun(DryRunServer, func(s Session) error { return s.Delete(ctx, k, names) }),
	} {
		out = append(out, func(s Session) error {
			s.Namespace, s.IgnoreNotFound, s.Format = namespace, false, Name
			return cmd(s)
		})
	}
	return out
}

func TestANameWithoutItsNamespaceGetsTheCandidates(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const file = `networks: [{name: NS/app, cidr: 10.0.0.0/24}]
security-groups: [{name: NS/app}]
routers: [{name: NS/app, internal: [NS/app]}]
loadbalancers: [{name: NS/app, networkId: NS/app}]
floating-ips: [{id: NS/app, routerName: NS/app, networkName: NS/app}]`
	for _, step := range []struct{ namespace, hint string }{
		{"default", `; did you mean default/app\?`}, {"red", "; use one of these names: default/app, red/app"},
	} {
		l.expect(l.apply(strings.ReplaceAll(file, "NS", step.namespace)), "floating-ip/.* created")
		for _, k := range []*Kind{networks, securityGroups, routers, loadBalancers, floatingIPs} {
			missing := fmt.Sprintf(`^error: .*there is no %s "app"`, k.Singular)
			for _, cmd := range l.commandsOn("", k, "app") {
				l.expect(cmd, missing+step.hint+"$")
			}
			for _, cmd := range l.commandsOn("green", k, "app") {
				l.expect(cmd, missing+" in namespace green$")
			}
		}
	}
}

func TestAPortIsFoundByItsNameInKubernetes(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	for i, p := range [][3]string{{"default", "vm1", "app"}, {"default", "vm1", "Db_1"}, {"red", "vm1", "app"}, {"red", "pod:a.b", "net1"}} {
		port := &model.Port{VMName: p[1], NetworkID: p[0] + "/n", MAC: model.MAC{2, 0, 0, 0, 0, byte(i)}}
		port.Origin = model.Origin{Kind: "VirtualMachine", Namespace: p[0], Name: p[1], UID: "1", Part: p[2]}
		revision, err := l.store.Create(t.Context(), port)
		if err == nil {
			err = l.db.WaitRevision(t.Context(), revision)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ namespace, name, want string }{
		{"", "default/vm1.app", "00"}, {"red", "vm1.app", "02"}, {"", "vm1.Db_1", "01"},
		{"", "default/vm1." + defaults.HashedInterfaceName("Db_1"), "01"}, {"", "red/a.b.net1", "03"},
	} {
		for _, cmd := range l.commandsOn(c.namespace, ports, c.name) {
			l.expect(cmd, "^port/(02:00:00:00:00:"+c.want+`|\S+ condition met)\n$`)
		}
	}
	for _, cmd := range append(l.commandsOn("", ports, "default/vm1.none"), l.commandsOn("red", ports, "default/vm1.app")...) {
		l.expect(cmd, "^error: .*there is no port")
	}
	l.expect(func(s Session) error { return s.Delete(t.Context(), ports, []string{"vm1.app"}) },
		"^error: vm1.app matches 2 ports; use one of these names: default/vm1.app,red/vm1.app$")
}

func TestAddressesOfAMissingNetworkNameTheNetwork(t *testing.T) {
	l := startTenants(t)
	for name, want := range map[string]string{
		"app":      `network "app" with addresses; use one of these names: blue/app, red/app`,
		"10.9.0.1": `address "10.9.0.1"`, "red/app/10.9.0.1-10.9.0.2": `address "red/app/10.9.0.1-10.9.0.2"`,
	} {
		l.expect(within("", l.get(addresses, Table, name)), "^error: there is no "+want+"$")
	}
}

func TestAReferenceWithoutItsNamespaceGetsTheCandidates(t *testing.T) {
	l := startTenants(t)
	l.expect(l.apply(webBehind("blue/edge")), "created")
	const edges, apps = "blue/edge, red/edge", "blue/app, red/app"
	for file, candidates := range map[string]string{
		"floating-ips: [{vmName: web, routerName: edge, fixedIp: 10.1.0.5}]":               edges,
		"floating-ips: [{vmName: web, routerName: edge, networkName: out, fixedIp: auto}]": edges,
		"floating-ips: [{vmName: web, routerName: red/edge, networkName: app}]":            apps,
		"loadbalancers: [{name: web, networkId: app}]":                                     apps,
		"routers: [{name: web, external: app}]":                                            apps,
	} {
		l.expect(l.apply(file), `^error: .*line 1: \S+ "web": .*; write it with its namespace: `+candidates+"; nothing was changed$")
	}
}
