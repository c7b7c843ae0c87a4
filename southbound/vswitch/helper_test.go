package vswitch

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/ovsdb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const cluster = "c1"

// patience is far more than a slow machine needs.
const patience = 60 * time.Second

// keeper is a running Keeper.
type keeper struct {
	*Keeper
	t    testing.TB
	stop func()

	mu      sync.Mutex
	host    Host
	changed chan struct{}
}

// keep runs a Keeper for the switch until the test ends or stop is called.
func keep(t testing.TB, ovs *ovstest.Switch, generation uint64, change ...func(*Config)) *keeper {
	t.Helper()
	remote, err := ovsdb.ParseRemote(ovs.Database())
	if err != nil {
		t.Fatal(err)
	}
	return start(t, remote, generation, change...)
}

// start runs a Keeper for a database.
func start(t testing.TB, remote ovsdb.Remote, generation uint64, change ...func(*Config)) *keeper {
	k := &keeper{t: t, changed: make(chan struct{}, 1)}
	cfg := Config{Remote: remote, Cluster: cluster, Generation: generation, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		RetryMin: 10 * time.Millisecond, Changed: k.take}
	for _, f := range change {
		f(&cfg)
	}
	k.Keeper = New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		k.Run(ctx)
	}()
	k.stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(k.stop)
	return k
}

func (k *keeper) take(h Host) {
	k.mu.Lock()
	k.host = h
	k.mu.Unlock()
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// await waits until what is known of the host satisfies ok.
func (k *keeper) await(what string, ok func(Host) bool) Host {
	k.t.Helper()
	deadline := time.After(patience)
	for {
		k.mu.Lock()
		h := k.host
		k.mu.Unlock()
		if ok(h) {
			return h
		}
		select {
		case <-k.changed:
		case <-time.After(100 * time.Millisecond): // ok may also read the database, where a write need not change the host
		case <-deadline:
			k.t.Fatalf("%s: not within %v; the host is %+v", what, patience, h)
		}
	}
}

// settle wants the bridges and waits until the host has them, but for the problems.
func (k *keeper) settle(want []bridges.Bridge) Host {
	k.t.Helper()
	revision := k.Want(want)
	return k.await("settled", func(h Host) bool { return h.Settled && h.Revision >= revision })
}

var servers = []string{"tcp:127.0.0.1:16653", "tcp:127.0.0.1:16654"}

// worker is a node with a physical network, for which the switch needs the device eth9.
func worker() *model.Node {
	return &model.Node{
		Hostname: "w1", Type: model.NodeWorker, DataIP: netip.MustParseAddr("192.0.2.11"),
		IntegrationBridge: "of:00000000000000a1", TunnelBridge: "of:00000000000000b1",
	}
}

// want is what the node must have.
func want(t testing.TB, n *model.Node, networks ...*model.Network) []bridges.Bridge {
	t.Helper()
	out, problems, err := bridges.OfNode(n, networks, bridges.Settings{Controllers: servers, DatapathType: "netdev"})
	if err != nil || len(problems) > 0 {
		t.Fatalf("problems %v, error %v", problems, err)
	}
	return out
}

func vxlan(segment string) *model.Network {
	return &model.Network{ID: "net" + segment, Type: model.NetworkVXLAN, SegmentID: segment}
}

// contents writes what a database holds, without what Open vSwitch says: the same text
// for the same configuration.
func contents(t testing.TB, ovs *ovstest.Switch) string {
	t.Helper()
	remote, err := ovsdb.ParseRemote(ovs.Database())
	if err != nil {
		t.Fatal(err)
	}
	s, err := ovsdb.Dial(t.Context(), remote, ovsdb.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	replica, err := s.Monitor(t.Context(), columns)
	if err != nil {
		t.Fatal(err)
	}
	v := newView(replica.Tables())
	var b strings.Builder
	write := func(indent, name string, r *ovsdb.Record, columns ...string) {
		fmt.Fprintf(&b, "%s%s", indent, name)
		for _, c := range columns {
			fmt.Fprintf(&b, " %s=%s", c, valueText(r.Value(c)))
		}
		b.WriteByte('\n')
	}
	for _, n := range slices.Sorted(maps.Keys(v.bridges)) {
		bridge := v.bridges[n]
		write("", n, bridge, "fail_mode", "protocols", "mcast_snooping_enable", "other_config", "external_ids")
		ports := v.rows(bridge, "ports", tablePort)
		slices.SortFunc(ports, func(a, b *ovsdb.Record) int { return strings.Compare(name(a), name(b)) })
		for _, p := range ports {
			write("  port ", name(p), p, "protected", "external_ids")
			for _, i := range v.rows(p, "interfaces", tableInterface) {
				write("    ", name(i), i, "type", "options", "external_ids")
			}
		}
		controllers := v.rows(bridge, "controller", tableController)
		slices.SortFunc(controllers, func(a, b *ovsdb.Record) int {
			return strings.Compare(ovsdb.Atom[string](a, "target"), ovsdb.Atom[string](b, "target"))
		})
		for _, c := range controllers {
			write("  controller ", ovsdb.Atom[string](c, "target"), c, "connection_mode", "max_backoff", "inactivity_probe", "external_ids")
		}
	}
	return b.String()
}

func valueText(v ovsdb.Value) string {
	var out []string
	switch v := v.(type) {
	case ovsdb.Set:
		for _, a := range v {
			if a != "" && a != false {
				out = append(out, fmt.Sprint(a))
			}
		}
	case ovsdb.Map:
		for k, x := range v {
			out = append(out, fmt.Sprintf("%v:%v", k, x))
		}
	}
	slices.Sort(out)
	return "{" + strings.Join(out, ",") + "}"
}

// writes counts the transactions that changed the configuration.
func writes(ovs *ovstest.Switch) string {
	return ovs.Vsctl("--no-wait", "get", "open_vswitch", ".", "next_cfg")
}
