package kubelets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

const (
	providerFile = "deploy/examples/provider-network.yaml"
	teamFile     = "deploy/examples/team.yaml"
	// webPort is the port that teamFile opens, and servicePort that of its Service.
	webPort     = 8080
	servicePort = 80
)

// appGateway is the gateway of teamFile's Network app. Health checks come from it.
var appGateway = netip.MustParseAddr("10.10.0.1")

// team is a namespace whose admin has applied teamFile, with three running VMs.
type team struct {
	name           string
	admin          testcluster.Shell
	web1, web2, db *testcluster.VM
	servers        []*probe.Service // of web1 and web2

	floatingIP, serviceIP, snatIP netip.Addr
	routerMAC                     string
}

// startTeam runs web-1, web-2 and db-1 on the given nodes.
func startTeam(t *testing.T, c *testcluster.Cluster, name string, nodes [3]string) *team {
	t.Helper()
	x := &team{name: name, admin: c.NamespaceAdmin(t, name)}
	x.admin.Run(t, "kubectl apply -f "+teamFile)
	const web = "{labels: {app: web}}"
	// KubeVirt's operator would give namespace admins the right to create these.
	if _, err := c.Feed(testcluster.Manifest("web-1", "app", web)+testcluster.Manifest("web-2", "app", web)+testcluster.Manifest("db-1", "db", "{}"),
		"kubectl apply -f - -n "+name); err != nil {
		t.Fatal(err)
	}
	x.web1, x.web2, x.db = c.StartVM(t, name, "web-1", nodes[0]), c.StartVM(t, name, "web-2", nodes[1]), c.StartVM(t, name, "db-1", nodes[2])
	for _, vm := range []*testcluster.VM{x.web1, x.web2} {
		x.servers = append(x.servers, harness.ServeTCP(t, vm.NS, netip.AddrPortFrom(vm.IP, webPort)))
	}
	x.admin.Run(t, "kubectl wait kvnet-team --all --for condition=Ready --timeout 3m")
	address := func(object, path string) netip.Addr {
		return netip.MustParseAddr(x.admin.Until(t, fmt.Sprintf("kubectl get %s -o 'jsonpath={.status.%s}'", object, path), "203.0.113."))
	}
	x.floatingIP, x.snatIP = address("kfip web-1", "externalAddress"), address("krouter edge", "externalAddress")
	x.serviceIP = address("service web", "loadBalancer.ingress[0].ip")
	x.routerMAC = x.admin.Until(t, "kubectl get krouter edge -o 'jsonpath={.status.mac}'", ":")
	waitMembers(t, c, x.service(), x.servers...)
	return x
}

// accepted counts a server's connections, without the health checks.
func accepted(s *probe.Service) int {
	return len(slices.DeleteFunc(s.Peers(), func(p netip.AddrPort) bool { return p.Addr() == appGateway }))
}

// waitMembers waits until a Service has sent a new connection to each server. A member must first pass its health check.
func waitMembers(t *testing.T, c *testcluster.Cluster, service netip.AddrPort, servers ...*probe.Service) {
	t.Helper()
	for _, s := range servers {
		before := accepted(s)
		testcluster.Eventually(t, fmt.Sprint(service, " sends to ", s.Address), func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := probe.AskTCP(ctx, c.External, 0, service)
			return errors.Join(err, expect(accepted(s) > before, "not yet"))
		})
	}
}

func (x *team) service() netip.AddrPort { return netip.AddrPortFrom(x.serviceIP, servicePort) }

// connections counts what the team's web servers have accepted.
func (x *team) connections() int { return accepted(x.servers[0]) + accepted(x.servers[1]) }

// connect returns the client's address as the server saw it.
func connect(t *testing.T, ns *netns.NS, service netip.AddrPort) netip.Addr {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Limit)
	defer cancel()
	seen, err := probe.AskTCP(ctx, ns, 0, service)
	if err != nil {
		t.Fatal(err)
	}
	return seen.Addr()
}

// storedKinds are the kinds to which teams' objects are translated.
var storedKinds = []string{"networks", "routers", "floating-ips", "load-balancers", "security-groups", "ports"}

// stored returns the JSON of kvnet's objects of a kind that mention a text, sorted.
func stored(c *testcluster.Cluster, kind, text string) ([]string, error) {
	out, err := c.Try(testcluster.Kvnet + "get -o json " + kind)
	if err != nil {
		return nil, err
	}
	var lists map[string][]json.RawMessage
	if err := json.Unmarshal([]byte(out), &lists); err != nil {
		return nil, fmt.Errorf("decode the %s: %w", kind, err)
	}
	var objects []string
	for _, list := range lists {
		for _, o := range list {
			if strings.Contains(string(o), text) {
				objects = append(objects, string(o))
			}
		}
	}
	slices.Sort(objects)
	return objects, nil
}

// waitGone waits until no stored object mentions a text.
func waitGone(t *testing.T, c *testcluster.Cluster, text string) {
	t.Helper()
	for _, kind := range storedKinds {
		testcluster.Eventually(t, "no "+kind+" with "+text, func() error {
			left, err := stored(c, kind, text)
			if len(left) > 0 {
				return fmt.Errorf("%d are left, such as %s", len(left), left[0])
			}
			return err
		})
	}
}
