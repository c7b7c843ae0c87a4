package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/labdump"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// soon is how long a packet that has to arrive may take on a busy machine.
const soon = 10 * time.Second

// exampleBridge is the bridge of the VM web-1 of deploy/examples.
const exampleBridge = "br-int-0003e8"

func startCluster(t *testing.T, ctx context.Context, servers int) *Cluster {
	return startClusterWith(ctx, t, Config{Servers: servers})
}

func startClusterWith(ctx context.Context, t testing.TB, c Config) *Cluster {
	needAPIServer(t)
	harness.NeedRoot(t)
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	c.Folder, c.Binary, c.Lab = ".", binary, cmp.Or(c.Lab, lab.BareConfig{Gateways: 1, Workers: 2})
	k, err := StartCluster(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		labdump.SaveIfFailed(t, k.Lab.Dir)
		if t.Failed() {
			for _, m := range k.Servers {
				t.Logf("end of the log of %s:\n%s", m.Name, m.LogTail())
			}
		}
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
	return k
}

func (k *Cluster) must(t testing.TB, ctx context.Context, commands string) string {
	t.Helper()
	out, err := k.Sh(ctx, commands)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// asks waits until a client outside gets an answer of the VM by its floating IP.
func (k *Cluster) asks(t *testing.T, ctx context.Context, v *VM) {
	t.Helper()
	served, err := probe.ServeTCP(v.NS, netip.AddrPortFrom(WebIP, 80))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = served.Close() }()
	harness.Eventually(t, ovs.Patience(2*soon), "the VM's page at its floating IP", func() error {
		once, cancel := context.WithTimeout(ctx, soon/5)
		defer cancel()
		_, err := probe.AskTCP(once, k.Host(lab.External).NS, 0, netip.AddrPortFrom(FloatingIP, 80))
		return err
	})
}

// A VM of the examples gets its address, reaches the outside and is reached from there, as far as
// its security groups allow. It keeps all that when it is stopped and started on another worker,
// with another MAC, and when it migrates.
func TestAVMOfKubernetesHasItsNetworkWhereverItRuns(t *testing.T) {
	ctx := harness.Context(t, 10*time.Minute)
	k := startCluster(t, ctx, 1)
	k.must(t, ctx, "kubectl apply -k ../../deploy/examples")
	v, err := k.VM(ctx, "web-1")
	if err != nil {
		t.Fatal(err)
	}
	for _, worker := range []string{"w1", "w2"} {
		lease, err := v.Start(ctx, worker)
		if err != nil {
			t.Fatal(err)
		}
		if lease["ip"] != WebIP.String() || lease["router"] != "10.10.0.1" || lease["mtu"] != "1450" {
			t.Errorf("on %s the VM is told %v", worker, lease)
		}
		harness.Eventually(t, ovs.Patience(soon), "the outside", func() error {
			once, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return probe.Ping(once, v.NS, PeerIP)
		})
		k.asks(t, ctx, v)
		k.must(t, ctx, "kubectl wait --timeout=60s --for=condition=Ready virtualrouter/edge floatingip/web-1 securitygroup/web")

		served, err := probe.ServeTCP(v.NS, netip.AddrPortFrom(WebIP, 22))
		if err != nil {
			t.Fatal(err)
		}
		once, cancel := context.WithTimeout(ctx, 2*time.Second)
		if _, err := probe.AskTCP(once, k.Host(lab.External).NS, 0, netip.AddrPortFrom(FloatingIP, 22)); err == nil {
			t.Errorf("on %s a port answers that no security group allows", worker)
		}
		cancel()
		_ = served.Close()
		if worker == "w1" {
			if err := v.Stop(ctx); err != nil {
				t.Fatal(err)
			}
		}
	}
	pings, err := probe.StartPing(k.Host(lab.External).NS, FloatingIP, 20*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	fails := k.migrate(t, ctx, v, "w1", pings, func(m *Migration) error { return m.Fail(ctx) })
	moves := k.migrate(t, ctx, v, "w1", pings, func(m *Migration) error { return errors.Join(m.Switch(ctx), m.Complete(ctx)) })
	k.asks(t, ctx, v)
	r := pings.Stop()
	t.Logf("%s; a migration that fails: %v; one that doesn't: %v", r, fails, moves)
	judge(t, r, moves)
	if rules := k.closed(ctx, t); len(rules) > 0 {
		t.Errorf("the migrations leave %v", rules)
	}
}

// span is a part of a stream.
type span struct{ from, to int }

// migrate begins a migration under traffic and ends it by end. It returns when that was.
func (k *Cluster) migrate(t *testing.T, ctx context.Context, v *VM, worker string, pings *probe.Stream, end func(*Migration) error) span {
	t.Helper()
	m, err := v.Migrate(ctx, worker)
	if err != nil {
		t.Fatal(err)
	}
	k.waitClosed(ctx, t)
	began := pings.Position()
	harness.Eventually(t, ovs.Patience(soon), "pings while the new pod speaks", func() error {
		if err := m.Whisper(); err != nil {
			return err
		}
		if n := pings.Position() - began; n < 50 {
			return fmt.Errorf("%d until now", n)
		}
		return nil
	})
	at := span{from: pings.Position()}
	if err := end(m); err != nil {
		t.Fatal(err)
	}
	at.to = pings.Position()
	harness.Eventually(t, ovs.Patience(soon), "all ports are open again", func() error {
		if rules := k.closed(ctx, t); len(rules) > 0 {
			return fmt.Errorf("there are %v", rules)
		}
		return nil
	})
	return at
}

// judge reports packets that were lost while the VM wasn't moving. A busy machine may lose a
// single one; what rules drop is more.
func judge(t *testing.T, r probe.Result, moves span) {
	t.Helper()
	for _, lost := range r.Lost {
		alone := !slices.Contains(r.Lost, lost-1) && !slices.Contains(r.Lost, lost+1)
		if !alone && (lost < moves.from-2 || lost > moves.to) {
			t.Errorf("ping %d is lost, though the VM wasn't moving", lost)
		}
	}
}

// waitClosed waits until the port is kept silent to which the VM migrates.
func (k *Cluster) waitClosed(ctx context.Context, t *testing.T) {
	t.Helper()
	harness.Eventually(t, ovs.Patience(soon), "the new pod is kept silent", func() error {
		if len(k.closed(ctx, t)) == 0 {
			return errors.New("it isn't")
		}
		return nil
	})
}

// closed are the rules that keep ports silent to which the VM migrates.
func (k *Cluster) closed(ctx context.Context, t *testing.T) (out []string) {
	t.Helper()
	for _, w := range k.Workers {
		rules, err := k.Node(w).Flows(ctx, exampleBridge)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rules {
			if r.Table == 0 && r.Priority == 44000 && strings.Contains(r.Actions, "drop") {
				out = append(out, w+" "+r.String())
			}
		}
	}
	return out
}
