package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// within runs a command with -n, or with -A for "*".
func within(namespace string, cmd command) command {
	return func(s Session) error {
		s.IgnoreNotFound = false
		if s.AllNamespaces = namespace == "*"; !s.AllNamespaces {
			s.Namespace = namespace
		}
		return cmd(s)
	}
}

func (l *liveServer) deleteNamed(k *Kind, names ...string) command {
	return func(s Session) error { return s.Delete(l.t.Context(), k, names) }
}

const webBalancers = "loadbalancers: [{name: web, networkId: blue/app}, {name: red/web, networkId: red/app}]"

func TestAnIDWithoutANamespaceInheritsOne(t *testing.T) {
	l := startTenants(t)
	l.expect(l.apply(webBehind("blue/edge", "red/edge")+webBalancers), "created")
	for _, k := range []*Kind{floatingIPs, loadBalancers} {
		for namespace, id := range map[string]string{"blue": "web", "red": "red/web"} {
			only := "^" + k.Singular + "/" + id + "( condition met)?\n$"
			for _, cmd := range append(l.commandsOn(namespace, k, "web"), within(namespace, l.get(k, Name))) {
				l.expect(cmd, only)
			}
		}
		l.expect(within("*", l.get(k, Table)), `\nred +red/web .*\nblue +web `)
		l.expect(within("blue", l.get(events, Table, k.Singular+"/web")), " "+k.Singular+"/web")
		l.expect(within("red", l.get(events, Table, k.Singular+"/web")), "^error: there is no event")
	}
	deleteAll := func(s Session) error { return s.DeleteKinds(t.Context(), []*Kind{floatingIPs}) }
	l.expect(within("blue", deleteAll), "^floating-ip/web deleted\n$")

	l.expect(l.apply(`routers: [{name: blue/edge, internal: []}, {name: shared, internal: [blue/app], external: out}]
floating-ips: [{vmName: web, routerName: shared, fixedIp: 10.1.0.5}]`), "floating-ip/web created")
	l.expect(within("blue", l.get(floatingIPs, Name)), "^floating-ip/web\n$")

	// What older scripts rely on.
	l.expect(l.apply("floating-ips: [{id: blue/web, routerName: blue/second}]"), "created")
	l.expect(within("blue", l.deleteNamed(floatingIPs, "web")), "^floating-ip/blue/web deleted\n$")
	l.expect(within("red", deleteAll), "^floating-ip/red/web deleted\n$")
	l.expect(deleteAll, "^floating-ip/web deleted\n$")
}

func TestEditAndDeleteSayWhoseObjectABareNameMeans(t *testing.T) {
	l := startTenants(t)
	l.expect(l.apply(webBehind("blue/edge", "red/edge")+webBalancers+"\nsecurity-groups: [{name: web}, {name: red/web}]"), "created")
	for k, owner := range map[*Kind]string{floatingIPs: "namespace blue", loadBalancers: "namespace blue", securityGroups: "no namespace"} {
		warning := fmt.Sprintf("Warning: %s \"web\" belongs to %s; for another of that name, use -n or its id: red/web\n", k.Singular, owner)
		var shown []byte
		edit := func(s Session) error {
			return s.Edit(t.Context(), k, []string{"web"}, func(file string) (err error) {
				shown, err = os.ReadFile(file)
				return err
			})
		}
		l.expect(edit, "^"+warning+"Edit cancelled")
		if !strings.Contains(string(shown), editMark+warning) {
			t.Errorf("the editor shows\n%s", shown)
		}
		l.expect(within("red", edit), "^Edit cancelled")
		l.expect(dryRun(DryRunServer, l.deleteNamed(k, "web")), "^"+warning+k.Singular+"/web deleted")
		l.expect(l.deleteNamed(k, "red/web"), "^"+k.Singular+"/red/web deleted\n$")
		l.expect(l.deleteNamed(k, "web"), "^"+k.Singular+"/web deleted\n$")
	}
}
