package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/test/freeport"
	"kvnet/internal/test/testenv"
	"kvnet/model/state"
)

// noControllers is for servers without switches.
type noControllers struct{}

func (noControllers) Address() string                                    { return "" }
func (noControllers) Advertise(string)                                   {}
func (noControllers) SetMembers(string, []store.Member, []gossip.Member) {}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := freeport.Address()
	must(t, err)
	return address
}

// newNode returns a node that leaves its cluster when the test ends.
func newNode(t *testing.T, c Config) *Node {
	n := New(c, Host{
		DB: state.New(), Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Controllers: noControllers{},
		Switches: func() int { return 0 }, Leading: func() bool { return false },
	})
	t.Cleanup(func() { _ = n.Leave() }) // the store of a removed member has failed
	return n
}

func enter(t *testing.T, n *Node) error {
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	return n.Enter(ctx, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8181})
}

// bootstrap starts three servers with their stores and gossip. They do not campaign.
func bootstrap(t *testing.T) (a, b, c *Node) {
	t.Helper()
	seeds := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
	var nodes []*Node
	var entering errgroup.Group
	for i, name := range []string{"a", "b", "c"} {
		n := newNode(t, Config{Name: name, DataDir: t.TempDir(), GossipListen: seeds[i], StoreListen: freeAddress(t), Join: seeds, BootstrapExpect: 3})
		nodes = append(nodes, n)
		entering.Go(func() error { return enter(t, n) })
	}
	must(t, entering.Wait())
	testenv.Eventually(t, "all members have started", func() error {
		members, err := nodes[0].store.Members(t.Context())
		if err == nil && slices.ContainsFunc(members, func(m store.Member) bool { return !m.Started }) {
			err = fmt.Errorf("they are %+v", members)
		}
		nodes[0].peers.setMembers(members)
		return err
	})
	return nodes[0], nodes[1], nodes[2]
}

// takeTerm waits for the election that a stopped member may have caused.
func takeTerm(t *testing.T, n *Node) (term store.Term) {
	t.Helper()
	testenv.Eventually(t, "a term", func() (err error) {
		term, err = n.store.TakeTerm(t.Context(), n.c.Name, n.Instance())
		return err
	})
	return term
}

func requireMembers(t *testing.T, n *Node, want ...string) {
	t.Helper()
	members, err := n.store.Members(t.Context())
	must(t, err)
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	if !slices.Equal(names, want) {
		t.Fatalf("the members are %q, want %q", names, want)
	}
}
