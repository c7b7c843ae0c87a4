package kubelets

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/netns"
)

// restCA prints the CA of the generated REST certificate.
const restCA = `kubectl -n kvnet get secret kvnet-rest -o 'jsonpath={.data.ca\.crt}' | base64 -d`

// restAt returns curl's arguments for the server on a node, up to the URL's path.
func restAt(c *testcluster.Cluster, node string) string {
	return fmt.Sprintf("--resolve kvnet.kvnet.svc:8181:%s https://kvnet.kvnet.svc:8181", c.NodeIP(node))
}

// refused requires a script to fail with a reason.
func refused(t *testing.T, s testcluster.Shell, script, reason string) {
	t.Helper()
	// The error starts with the script, which must not count.
	if _, err := s.Try(script); err == nil || !strings.Contains(strings.TrimPrefix(err.Error(), script), reason) {
		t.Errorf("%s: want an error with %q, got: %v", script, reason, err)
	}
}

func dial(ns *netns.NS, network string, address netip.AddrPort) (conn net.Conn, err error) {
	err = ns.Do(func() (err error) {
		conn, err = net.DialTimeout(network, address.String(), testcluster.Limit)
		return err
	})
	return conn, err
}

// accepts reports whether a TCP port is open. A closed one must respond with a reset.
func accepts(t *testing.T, ns *netns.NS, address netip.AddrPort) bool {
	t.Helper()
	conn, err := dial(ns, "tcp", address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return false
	}
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return true
}

// echo requires a connection to return what is sent.
func echo(t *testing.T, conn net.Conn, text string) {
	t.Helper()
	if err := tryEcho(conn, text); err != nil {
		t.Fatal(err)
	}
}

func tryEcho(conn net.Conn, text string) error {
	got := make([]byte, len(text))
	err := conn.SetDeadline(time.Now().Add(testcluster.Limit))
	if err == nil {
		_, err = io.WriteString(conn, text)
	}
	if err == nil {
		_, err = io.ReadFull(conn, got)
	}
	if err == nil && string(got) != text {
		err = fmt.Errorf("got %q", got)
	}
	if err != nil {
		return fmt.Errorf("echo of %q: %w", text, err)
	}
	return nil
}

// agentOn is kubectl's selection of a node's agent.
func agentOn(node string) string {
	return "-n kvnet -l app.kubernetes.io/name=kvnet-agent --field-selector spec.nodeName=" + node
}

func installLastRelease(t *testing.T, c *testcluster.Cluster) {
	c.Import(t, "bin/kvnet-image-released.tar")
	c.Run(t, `helm install kvnet bin/released/deploy/chart -n kvnet --create-namespace --wait --timeout 5m \
		-f integration/kubernetes/values-combined.yaml --set image.tag=released`)
	c.WaitComplete(t)
}

func changeValues(t *testing.T, c *testcluster.Cluster, values string) {
	c.Run(t, "helm upgrade kvnet deploy/chart -n kvnet --reuse-values --wait --timeout 8m --set "+values)
	c.Run(t, "kubectl -n kvnet rollout status daemonset/kvnet daemonset/kvnet-agent --timeout 8m")
	c.WaitComplete(t)
}
