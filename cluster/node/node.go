// Package node is one server's membership in the cluster: it bootstraps or joins a cluster,
// opens the store, campaigns for leadership and hands it over at shutdown.
//
// Call New, Enter, Run and Leave in that order. Instance and Renew need a successful Enter;
// the other methods work at any time, from any goroutine.
package node

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/cluster/gossip"
	"kvnet/cluster/internal/load"
	"kvnet/cluster/leader"
	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

// Host is what a node needs from the server that runs it.
type Host struct {
	DB       *state.DB // the store keeps it up to date
	Logger   *slog.Logger
	Registry prometheus.Registerer
	// Switches returns the number of connected switches.
	Switches func() int
	// Leading reports whether the server is working under a term.
	Leading func() bool
	// Planned reports whether the server has computed the rules that it would lead with. Nil: it always has.
	Planned     func() bool
	Controllers Controllers
	// Handlers serve the server's own kinds of requests from other members.
	Handlers map[string]gossip.Handler
	// LookUpNode asks Kubernetes for the UID of a Node. It returns "" only if there is none.
	LookUpNode func(ctx context.Context, name string) (uid string, err error)
	// AddressHolder is that of store.Config.
	AddressHolder func(ctx context.Context, network string, ip netip.Addr) model.MAC
}

// Controllers holds the OpenFlow addresses of the cluster's servers.
type Controllers interface {
	// Address returns this server's address, or "" if its host is unknown.
	Address() string
	// Advertise sets this server's host.
	Advertise(host string)
	// SetMembers takes the members of the store and of the gossip; own is this server's name.
	SetMembers(own string, stored []store.Member, known []gossip.Member)
}

// Node is a member of the cluster.
type Node struct {
	c          Config
	host       Host
	log        *slog.Logger
	cluster    *clusterMetrics
	storeStats store.Observer
	started    time.Time

	store     *store.Store                // for what begins when it is open
	opened    atomic.Pointer[store.Store] // nil until it is open
	gossip    atomic.Pointer[gossip.Gossip]
	phase     phase
	peers     peers
	lag       lag
	readAgain chan struct{} // see slowRead
	load      load.Monitor

	leadership *leader.Leadership
	elected    chan election
	takeOver   chan uint64  // generations of leaders that want this server to lead
	initial    uint64       // generation of the term that was recorded at the start
	handedOver atomic.Int64 // when the lead was last handed to a server that reaches more switches

	writes      atomic.Uint32 // a gossip.Writes
	storeFailed atomic.Bool   // an operation has failed since the last write probe that passed
}

// New returns a node and registers its metrics. It opens nothing.
func New(c Config, h Host) *Node {
	n := &Node{
		c: c, host: h, log: h.Logger, cluster: newClusterMetrics(h.Registry),
		started: time.Now(), elected: make(chan election, 1), takeOver: make(chan uint64, 1), readAgain: make(chan struct{}, 1),
	}
	n.storeStats = storeObserver{newStoreMetrics(h.Registry), n}
	n.phase.set(openingStore)
	return n
}

// Enter bootstraps, joins or rejoins the cluster and opens the store. It advertises restAddr
// to the other members. Call Leave even if it fails.
func (n *Node) Enter(ctx context.Context, restAddr net.Addr) error {
	if err := n.findCluster(ctx, restAddr); err != nil {
		return err
	}
	if err := n.lookForOlderServers(ctx); err != nil {
		return err
	}
	n.opened.Store(n.store) // clients may write from now on
	return n.prepareElections()
}

// Store returns the store, or nil until it is open.
func (n *Node) Store() *store.Store { return n.opened.Load() }

// Gossip returns the gossip, or nil if it is not running.
func (n *Node) Gossip() *gossip.Gossip { return n.gossip.Load() }

// Stalled returns the total time for which this server could not run.
func (n *Node) Stalled() time.Duration { return n.load.Stalled() }

// Grace returns what to add to a timeout for the store or another server. It is zero while no server is slow.
func (n *Node) Grace() time.Duration { return n.load.Grace() }
