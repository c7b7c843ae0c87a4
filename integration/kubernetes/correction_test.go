package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

func requireNil(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (k *Cluster) clientCommand() string {
	return fmt.Sprintf("KVNET_URL=http://%s KVNET_PASSWORD=rocks %s ", k.Servers[0].REST, k.Servers[0].Binary)
}

// backUp returns a function that restores the backup, and starts the server with further flags.
func (k *Cluster) backUp(ctx context.Context, t testing.TB) (restore func(flags ...string)) {
	s := k.Servers[0]
	file := t.TempDir() + "/backup"
	k.must(t, ctx, k.clientCommand()+"cluster backup - >"+file)
	return func(flags ...string) {
		if err := errors.Join(s.Stop(), os.RemoveAll(s.DataDir())); err != nil {
			t.Fatal(err)
		}
		k.must(t, ctx, fmt.Sprintf("%s cluster restore %s --data-dir %s --name %s", s.Binary, file, s.DataDir(), s.Name))
		s.Args = append(s.Args, flags...)
		if err := s.Start(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

func (k *Cluster) waitCheckSays(ctx context.Context, t testing.TB, text string) {
	t.Helper()
	var out string
	testenv.Within(t, limit, "kvnet check says "+text, func() error {
		out = k.must(t, ctx, k.clientCommand()+"check || true")
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			return errors.New(out)
		}
		return nil
	})
	t.Log(out)
}

// openIdleConnection connects a VM to the upstream router. In the returned check that speaks first, so it needs conntrack.
func (k *Cluster) openIdleConnection(ctx context.Context, t *testing.T, vm *netns.NS) (check func() error) {
	requireNil(t, probe.Ping(harness.Context(t, limit), vm, PeerIP))
	var listener net.Listener
	requireNil(t, k.Host(lab.External).Do(func() (err error) {
		listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(ctx, "tcp4", PeerIP.String()+":0")
		return err
	}))
	defer listener.Close()
	var client net.Conn
	requireNil(t, vm.Do(func() (err error) {
		client, err = (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp4", listener.Addr().String())
		return err
	}))
	accepted, err := listener.Accept()
	requireNil(t, err)
	t.Cleanup(func() { requireNil(t, errors.Join(client.Close(), accepted.Close())) })
	check = func() error {
		_, err := accepted.Write([]byte{1})
		requireNil(t, errors.Join(err, client.SetDeadline(time.Now().Add(15*time.Second))))
		_, err = client.Read(make([]byte, 1))
		return err
	}
	requireNil(t, check())
	return check
}

func TestARestoreKeepsTheConnectionsOfLaterTeamsAlsoOnAnUnreadHost(t *testing.T) {
	harness.Long(t)
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml")
	earlier := k.newTenant(ctx, t, "earlier")
	restarted, _ := earlier.start("vm", "w2")
	restore := k.backUp(ctx, t)
	earlier.run(restarted.Stop())
	boot(ctx, t, restarted, "w2")
	k.newTenant(ctx, t, "gone").kubectl("wait --timeout 2m --for condition=Ready krouter/edge") // or the same zones could come by chance
	later := k.newTenant(ctx, t, "later")
	onRead, _ := later.start("a", "w1")
	onUnread, neighbour := later.start("b", "w2")
	checks := map[string]func() error{
		"the restarted VM":                k.openIdleConnection(ctx, t, restarted.NS()),
		"the later VM":                    k.openIdleConnection(ctx, t, onRead.NS()),
		"the later VM of the unread host": k.openIdleConnection(ctx, t, onUnread.NS()),
		"a new neighbour":                 func() error { return probe.Ping(harness.Context(t, 15*time.Second), onRead.NS(), neighbour) },
	}
	later.kubectl("wait --for condition=Ready krouter/edge")
	k.must(t, ctx, "kubectl -n gone delete -f ../../deploy/examples/team.yaml")
	_, err := k.Node("w2").Shell(ctx, "nft 'add table inet t; add chain inet t in { type filter hook input priority 0; }; add rule inet t in tcp dport 6650 reject with tcp reset'")
	requireNil(t, err)

	restore()
	marker, _ := earlier.start("marker", "w1") // its traffic shows that the switches follow the restored store
	requireNil(t, probe.Ping(harness.Context(t, limit), marker.NS(), PeerIP))
	for name, check := range checks {
		if err := check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if !t.Failed() {
		k.waitCheckSays(ctx, t, "kvnet delete node w2")
	}
}
