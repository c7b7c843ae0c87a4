package kubelets

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	imagename "github.com/google/go-containerregistry/pkg/name"
	imageregistry "github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// qemuTeams have names for which the election puts the first router on the first node, and the second on the second.
var qemuTeams = []string{"red", "blue"}

// qemuCluster has a team for each of its two emulated nodes. A team's VM starts on the node that its router is not on.
// A program costs seconds in a node, so waits poll from the hub.
type qemuCluster struct {
	bareCluster
	// scenario is the test that owns the VMs and their connections.
	scenario *testing.T
	held     map[string]heldConnection // by team
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var helmWait = regexp.MustCompile(`--wait\b( --timeout \w+)?`)

// withLongTimeouts lets Helm wait for emulated nodes.
func withLongTimeouts(commands string) string {
	return helmWait.ReplaceAllString(commands, "--wait --timeout 30m")
}

// startVM starts a team's VM, and opens its connection through the node egress.
func (c *qemuCluster) startVM(t *testing.T, team, node string) {
	t.Helper()
	c.vms[team] = c.StartVM(c.scenario, team, "vm1", node)
	c.hold(t, team)
}

// heldConnection is a TCP connection of a VM to the outside. It is idle between the checks, and has no lifetime, unlike those of serveTCP.
type heldConnection struct{ client, server net.Conn }

func (c *qemuCluster) hold(t *testing.T, team string) {
	t.Helper()
	c.waitSource(t, team)
	var listener *net.TCPListener
	must(t, c.External.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp4", &net.TCPAddr{IP: testcluster.ExternalIP.AsSlice()})
		return err
	}))
	defer listener.Close()
	client, err := dial(c.vms[team].NS, "tcp", netip.MustParseAddrPort(listener.Addr().String()))
	must(t, err)
	must(t, listener.SetDeadline(time.Now().Add(testcluster.Limit)))
	server, err := listener.Accept()
	must(t, err)
	for _, end := range []net.Conn{client, server} {
		c.scenario.Cleanup(func() { _ = end.Close() }) // it may have been reset
		must(t, end.(*net.TCPConn).SetKeepAlive(false))
	}
	c.held[team] = heldConnection{client, server}
}

// requireConnections lets the server speak first, which only conntrack admits, and then the VMs.
func (c *qemuCluster) requireConnections(t *testing.T) {
	t.Helper()
	for team, conn := range c.held {
		source := netip.MustParseAddrPort(conn.server.RemoteAddr().String())
		if gateway := c.gateway(t, team); c.NodeIP(gateway) != source.Addr() {
			t.Fatalf("the router of %s has moved to %s", team, gateway)
		}
		requireDelivery(t, conn.server, conn.client)
		requireDelivery(t, conn.client, conn.server)
		t.Logf("%s's connection from %s works", team, source)
	}
}

func requireDelivery(t *testing.T, from, to net.Conn) {
	t.Helper()
	sent, err := io.WriteString(from, "still there")
	must(t, err)
	must(t, to.SetReadDeadline(time.Now().Add(testcluster.Limit)))
	_, err = io.CopyN(io.Discard, to, int64(sent))
	must(t, err)
}

// waitComplete also waits until the server has no remark about a node, as it has until OVSDB is connected.
func (c *qemuCluster) waitComplete(t *testing.T) {
	t.Helper()
	c.Run(t, `kubectl -n kvnet get secret kvnet -o go-template='user = "{{.data.username | base64decode}}:{{.data.password | base64decode}}"' >$RUN/rest-account`)
	c.Run(t, restCA+" >$RUN/rest-ca.crt")
	c.Until(t, fmt.Sprintf(`curl -fsS --max-time 120 --config $RUN/rest-account --cacert $RUN/rest-ca.crt %s/onos/kubevirtnode/node | jq -j '.nodes[] | .state, .reason // "", ";"'`,
		restAt(c.Cluster, c.Nodes[0])), strings.Repeat("COMPLETE;", len(c.Nodes)))
}

// waitPod waits until a node has a ready pod of a DaemonSet, and returns its name.
func (c *qemuCluster) waitPod(t *testing.T, daemonSet, node string) string {
	t.Helper()
	pod := c.Until(t, fmt.Sprintf("kubectl -n kvnet get pods -o name -l app.kubernetes.io/name=%s --field-selector spec.nodeName=%s", daemonSet, node), "pod/")
	c.Run(t, fmt.Sprintf("kubectl -n kvnet wait --for condition=Ready --timeout %s %s", testcluster.Limit, pod))
	return pod
}

// serveImage lets the nodes pull an archive of `make image` until the test ends. Their disks have only the last release.
func (c *qemuCluster) serveImage(t *testing.T, archive, name string) {
	t.Helper()
	server := &httptest.Server{Config: &http.Server{Handler: imageregistry.New(imageregistry.Logger(log.New(io.Discard, "", 0)))}}
	must(t, c.External.Do(func() (err error) {
		server.Listener, err = net.Listen("tcp", registry)
		return err
	}))
	server.Start()
	t.Cleanup(server.Close)
	image, err := tarball.ImageFromPath("../../../"+archive, nil)
	must(t, err)
	reference, err := imagename.NewTag(registry+"/"+name, imagename.Insecure)
	must(t, err)
	must(t, remote.Write(reference, image, remote.WithContext(t.Context()), remote.WithTransport(&http.Transport{DialContext: c.External.Dial})))
}
