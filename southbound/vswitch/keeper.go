package vswitch

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"reflect"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

// Config says how a Keeper works. Remote, Cluster and Generation must be set.
type Config struct {
	// Remote is where the host's database listens.
	Remote ovsdb.Remote
	// OVSDB says how to talk to it.
	OVSDB ovsdb.Config
	// Cluster is the id of the cluster. What the Keeper makes is marked with it.
	Cluster string
	// Generation is the generation of the leader, as switches get it. A new leader needs
	// a new Keeper.
	Generation uint64
	// Changed is told when something that is known of the host has changed. It must not
	// block.
	Changed func(Host)
	// MACOf returns the MAC for an interface whose CNI plugin asks for one, or zero if any will do. It is called
	// until that is known, and must not block. If it is nil, any will do.
	MACOf func(Interface) (mac model.MAC, known bool)
	// RefusalOf is called when MACOf knows the MAC, and returns why the plugin must fail instead, or "". It may be nil.
	RefusalOf func(Interface) (reason string, known bool)
	// IPOf is MACOf for the addresses of a pod, and returns the value of the key kvnet-ip. If it is nil, pods get none.
	IPOf func(Interface) (response string, known bool)
	// Progress fires when one of those three may know more. It may be nil.
	Progress *pause.Broadcast
	// Adopted reports whether a host that a leader of another cluster has managed is this cluster's now. It may be nil.
	Adopted func(generation uint64) bool
	// Connected reports whether a switch is connected to this server, which the database learns up to 5 s late.
	// If it is nil, the controllers of disconnected bridges are left alone.
	Connected func(model.DPID) bool
	Logger    *slog.Logger
	// BridgePort is the port at which a bridge of the host is made to listen for a moment
	// if its rules have to be saved (6633).
	BridgePort uint16
	// RetryMin and RetryMax bound the time between two attempts to connect (0.5 s, 8 s).
	RetryMin, RetryMax time.Duration
}

// Keeper keeps the Open vSwitch of one host as it is wanted.
type Keeper struct {
	cfg   Config
	fence fence
	log   *slog.Logger

	mu      sync.Mutex
	wanted  wanted
	refresh bool // Refresh was called
	woken   chan struct{}

	// Run alone uses what follows.
	host    Host
	refused map[string]*refusal  // by bridge
	resets  map[string]time.Time // when each disconnected bridge gets new controllers
	writes  *rate.Limiter
	behind  time.Time // since when ovs-vswitchd hasn't done what the database says
	// firstApplied is cur_cfg at the beginning of the session; nil before it is read.
	firstApplied *int64
}

// wanted is what Want said last; its revision is 0 before.
type wanted struct {
	revision uint64
	bridges  []bridges.Bridge
}

// New makes a Keeper. It works while Run runs.
func New(cfg Config) *Keeper {
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.Changed == nil {
		cfg.Changed = func(Host) {}
	}
	if cfg.BridgePort == 0 {
		cfg.BridgePort = 6633
	}
	if cfg.RetryMin == 0 {
		cfg.RetryMin = 500 * time.Millisecond
	}
	if cfg.RetryMax == 0 {
		cfg.RetryMax = 8 * time.Second
	}
	// The host of a node with an agent is dialled at another port, and over TLS.
	host := cfg.Remote.Address
	if ip, _, err := net.SplitHostPort(host); err == nil {
		host = ip
	}
	return &Keeper{
		cfg: cfg, fence: fence{cfg.Cluster, cfg.Generation}, log: cfg.Logger.With("ovsdb", host),
		woken: make(chan struct{}, 1), refused: map[string]*refusal{}, writes: rate.NewLimiter(writeRate, writeBurst),
	}
}

// Writes to a host are limited, because somebody else may change back whatever kvnet writes.
const (
	writeRate  = 5 // a second
	writeBurst = 50
)

// Want says which bridges the host must have, and returns the number under which
// Host.Revision shows this. Nothing is written before the first call. An empty list
// takes away all that kvnet has made there.
func (k *Keeper) Want(want []bridges.Bridge) (revision uint64) {
	k.mu.Lock()
	k.wanted = wanted{k.wanted.revision + 1, want}
	revision = k.wanted.revision
	k.mu.Unlock()
	k.wake()
	return revision
}

// Refresh makes Open vSwitch read its configuration again. Call it some seconds after
// a bridge has connected: version 3.1 regards the controllers' max_backoff only then.
// The Keeper does it by itself for a controller that it sees connected for the first
// time, but can't see that ovs-vswitchd was started again.
func (k *Keeper) Refresh() {
	k.mu.Lock()
	k.refresh = true
	k.mu.Unlock()
	k.wake()
}

func (k *Keeper) wake() { pause.Wake(k.woken) }

// Run keeps the host as it is wanted until ctx ends. It connects again whenever the
// connection is lost, reads everything and writes the difference.
func (k *Keeper) Run(ctx context.Context) {
	wait := k.cfg.RetryMin
	for ctx.Err() == nil {
		lasted, err := k.session(ctx)
		if ctx.Err() != nil {
			return
		}
		if lasted {
			wait = k.cfg.RetryMin
		}
		if err.Error() != k.host.Reason {
			k.log.Warn("OVSDB is not connected", "error", err)
		}
		h := k.host
		h.Connected, h.Settled, h.Reason = false, false, err.Error()
		k.publish(h)
		pause.For(ctx, wait)
		wait = min(2*wait, k.cfg.RetryMax)
	}
}

// publish tells the listener what has changed.
func (k *Keeper) publish(h Host) {
	if !reflect.DeepEqual(h, k.host) {
		k.host = h
		k.cfg.Changed(h)
	}
}

// maxCallTimeout is where the timeout of OVSDB requests stops growing.
const maxCallTimeout = 40 * time.Second

// session works on one connection until that ends. lasted reports whether the database
// could be read and written.
func (k *Keeper) session(ctx context.Context) (lasted bool, err error) {
	s, err := ovsdb.Dial(ctx, k.cfg.Remote, k.cfg.OVSDB)
	if err != nil {
		return false, err
	}
	defer s.Close()
	defer func() {
		// A host that has connected is only slow, and the next session has to read as much.
		if _, used := s.Peer(); errors.Is(err, context.DeadlineExceeded) && used.CallTimeout < maxCallTimeout {
			k.cfg.OVSDB.CallTimeout = 2 * used.CallTimeout
		}
	}()
	replica, err := s.Monitor(ctx, columns)
	if err != nil {
		return false, err
	}
	k.log.Debug("OVSDB connected")
	k.firstApplied = nil
	k.resets = nil
	for {
		again, err := k.reconcile(ctx, s, replica)
		if err != nil {
			return lasted, err
		}
		lasted = true
		if err := k.await(ctx, s, replica, again); err != nil {
			return true, err
		}
	}
}

// await responds to plugins until the host must be looked at again, which is at the latest after a pause, unless that is 0.
func (k *Keeper) await(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, again time.Duration) error {
	var timer <-chan time.Time
	if again > 0 {
		timer = time.After(again)
	}
	for {
		var retry <-chan time.Time
		progress := k.cfg.Progress.Next()
		switch pending, err := k.respondToPlugins(ctx, s, replica.Tables()); {
		case err != nil:
			return err
		case !pending:
			progress = nil
		default:
			retry = time.After(responseRetry)
		}
		select {
		case <-progress:
		case <-retry:
		case <-replica.Changed():
			return nil
		case <-k.woken:
			return nil
		case <-timer:
			return nil
		case <-s.Done():
			return s.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
