package node

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/test/testenv"
)

// nodeLists has the Nodes that the cache and the API server know, and the error of a request.
type nodeLists struct {
	cached, listed []string
	err            error
}

func uidAmong(names []string, name string) string {
	if slices.Contains(names, name) {
		return "uid-" + name
	}
	return ""
}

func (l nodeLists) NodeUID(name string) string { return uidAmong(l.cached, name) }

func (l nodeLists) lookUp(_ context.Context, name string) (string, error) {
	return uidAmong(l.listed, name), l.err
}

var (
	allNodes = nodeLists{cached: []string{"a", "b", "c"}, listed: []string{"a", "b", "c"}}
	noNodes  = nodeLists{}
)

// newRetirer returns the retirer of a new leader. Its predecessor has seen the given Nodes, and no others.
func newRetirer(t *testing.T, n *Node, seen nodeLists) *retirer {
	t.Helper()
	term := takeTerm(t, n)
	must(t, n.store.PutServerNodes(t.Context(), term, nil))
	predecessor := &retirer{node: n, term: term, nodes: seen}
	must(t, predecessor.reconcile(t.Context()))
	r := &retirer{node: n, term: takeTerm(t, n), nodes: noNodes}
	n.host.LookUpNode = func(ctx context.Context, name string) (string, error) { return r.nodes.(nodeLists).lookUp(ctx, name) }
	return r
}

// elapse lets time pass for the servers that are down.
func (r *retirer) elapse(d time.Duration) {
	for id, since := range r.downSince {
		r.downSince[id] = since.Add(-d)
	}
}

// reconcileForAnHour reconciles before and after an hour.
func (r *retirer) reconcileForAnHour(ctx context.Context) error {
	err := r.reconcile(ctx)
	r.elapse(time.Hour)
	return errors.Join(err, r.reconcile(ctx))
}

func stop(t *testing.T, n, observer *Node) {
	t.Helper()
	must(t, n.Leave())
	testenv.Until(t, n.c.Name+" is down", func() bool { return !observer.alive(n.c.Name) })
}

func requireRetired(t *testing.T, n *Node, want ...string) {
	t.Helper()
	recorded, err := n.store.ServerNodes(t.Context())
	must(t, err)
	var names []string
	for _, x := range recorded {
		if x.Retired {
			names = append(names, x.Name)
		}
	}
	if !slices.Equal(names, want) {
		t.Fatalf("recorded as retired: %q, want %q", names, want)
	}
}

// Each case lacks one condition for the removal of c. The last step shows that the others suffice.
func TestAServerStaysUnlessItIsDownAndItsNodeWasDeleted(t *testing.T) {
	t.Parallel()
	a, _, c := bootstrap(t)
	stays := func(when string, run func(*testing.T, *retirer)) {
		t.Helper()
		passed := t.Run(when, func(t *testing.T) {
			run(t, newRetirer(t, a, allNodes))
			requireMembers(t, a, "a", "b", "c")
			requireRetired(t, a)
		})
		if !passed {
			t.FailNow() // the later cases need c
		}
	}

	must(t, c.store.Close())
	stays("gossip reaches it", func(t *testing.T, r *retirer) {
		testenv.Until(t, "c is alive", func() bool { return a.alive("c") })
		must(t, r.reconcileForAnHour(t.Context()))
	})

	stop(t, c, a)
	stays("its store's port is open", func(t *testing.T, r *retirer) {
		paused, err := net.Listen("tcp", c.c.StoreListen)
		must(t, err)
		defer paused.Close()
		must(t, r.reconcileForAnHour(t.Context()))
	})
	stays("the cache has its Node", func(t *testing.T, r *retirer) {
		r.nodes = nodeLists{cached: []string{"c"}}
		must(t, r.reconcileForAnHour(t.Context()))
	})
	stays("only the API server has its Node", func(t *testing.T, r *retirer) {
		r.nodes = nodeLists{listed: []string{"c"}}
		must(t, r.reconcileForAnHour(t.Context()))
	})
	stays("the API server fails", func(t *testing.T, r *retirer) {
		failure := errors.New("connection refused")
		r.nodes = nodeLists{err: failure}
		if err := r.reconcileForAnHour(t.Context()); !errors.Is(err, failure) {
			t.Errorf("got %v, want %v", err, failure)
		}
	})
	stays("it has never had a Node", func(t *testing.T, _ *retirer) {
		r := newRetirer(t, a, nodeLists{cached: []string{"a", "b"}})
		must(t, r.reconcileForAnHour(t.Context()))
	})
	stays("only an earlier member with its name has had a Node", func(t *testing.T, r *retirer) {
		must(t, a.store.PutServerNodes(t.Context(), r.term, store.ServerNodes{{Name: "c", Member: 1}}))
		must(t, r.reconcileForAnHour(t.Context()))
	})
	stays("it may be restarting", func(t *testing.T, r *retirer) {
		must(t, r.reconcile(t.Context()))
		must(t, r.reconcile(t.Context()))
	})
	stays("its Node has been back meanwhile", func(t *testing.T, r *retirer) {
		for _, r.nodes = range []nodeLists{noNodes, allNodes, noNodes} {
			must(t, r.reconcile(t.Context()))
			r.elapse(time.Hour)
		}
	})
	stays("the leader has been replaced", func(t *testing.T, r *retirer) {
		takeTerm(t, a)
		if err := r.reconcileForAnHour(t.Context()); !errors.Is(err, store.ErrNotLeader) {
			t.Errorf("got %v, want %v", err, store.ErrNotLeader)
		}
	})

	must(t, newRetirer(t, a, allNodes).reconcileForAnHour(t.Context()))
	requireMembers(t, a, "a", "b") // they have no Nodes either
	requireRetired(t, a, "c")
}

func TestAReplacedLeaderStopsRetiringServers(t *testing.T) {
	t.Parallel()
	a, b, _ := bootstrap(t)
	former := takeTerm(t, a)
	takeTerm(t, b)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	if err := a.RetireServers(ctx, former, allNodes); !errors.Is(err, store.ErrNotLeader) {
		t.Errorf("got %v, want %v", err, store.ErrNotLeader)
	}
}

// storesSetAside returns the former stores in a server's data directory.
func storesSetAside(t *testing.T, c Config) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(c.DataDir, "etcd.replaced-*", "member", "snap", "db"))
	must(t, err)
	return found
}

func TestARetiredServerSetsItsStoreAsideAndJoinsAgain(t *testing.T) {
	t.Parallel()
	a, _, c := bootstrap(t)
	stop(t, c, a)
	must(t, newRetirer(t, a, allNodes).reconcileForAnHour(t.Context()))
	requireMembers(t, a, "a", "b")
	other := filepath.Join(c.c.DataDir, "backup")
	must(t, os.WriteFile(other, nil, 0o600))

	must(t, enter(t, newNode(t, c.c)))
	requireMembers(t, a, "a", "b", "c")
	if found := storesSetAside(t, c.c); len(found) != 1 {
		t.Errorf("set aside: %q, want one store", found)
	}
	_, err := os.Stat(other)
	must(t, err)
}

func TestAServerThatAnAdministratorHasRemovedKeepsItsStoreAndStaysOut(t *testing.T) {
	t.Parallel()
	a, _, c := bootstrap(t)
	stop(t, c, a)
	newRetirer(t, a, allNodes)
	must(t, a.store.RemoveMember(t.Context(), "c"))

	err := enter(t, newNode(t, c.c))
	if _, removed := errors.AsType[store.RemovedError](err); !removed {
		t.Errorf("got %v, want that the server was removed", err)
	}
	requireMembers(t, a, "a", "b")
	if found := storesSetAside(t, c.c); len(found) > 0 || !store.HasData(c.c.DataDir) {
		t.Errorf("its store is gone; set aside: %q", found)
	}
}
