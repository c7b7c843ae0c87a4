package etcd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
)

const (
	// maxRequest bounds one transaction. A REST body has 4 MiB.
	maxRequest = 10 << 20
	// compactAfter is how long old revisions are kept, and so how far a watch
	// may fall behind before everything is listed again.
	compactAfter = "5m"
	// stopTimeout bounds how long the engine may take to stop.
	stopTimeout = 15 * time.Second
	// stopTimeoutDead is the same for one that has met an error that it can't
	// handle: it may hang, and its files are as they are.
	stopTimeoutDead = time.Second
	// segment is the size of the pieces in which the engine allocates its log.
	segment = 16 << 20
	// minDisk is the free space below which no store is created.
	minDisk = 64 << 20
	// snapshotCount is the number of log entries after which etcd takes a snapshot, and releases older log files.
	snapshotCount = 1000

	// The database is synced after this time or this many operations. Writes are durable before that, in the
	// log. The limit bounds the buffer that each read after a write copies.
	batchInterval = time.Second
	batchLimit    = 1000
)

// Server is an etcd server in this process.
type Server struct {
	c    Config
	log  *slog.Logger
	fail func(error)

	etcd     *embed.Etcd
	client   *clientv3.Client
	lock     *os.File
	identity Identity
	dead     atomic.Bool // it has met an error that it can't handle
	removed  atomic.Bool // the others say that it is not a member any more
	// mayReadAlone tells that what is stored here may be read without the others,
	// readsAlone that the store does so while it opens, although it had met them.
	mayReadAlone bool
	readsAlone   atomic.Bool

	kick        chan struct{} // wakes the upkeep
	compacted   int64         // only of makeRoom
	releasedLog string        // the newest log file when releaseLog last succeeded
	// reclaimedSize is that of the file after the last attempt to make room.
	reclaimedSize atomic.Int64
}

// Start starts etcd in c.Dir and waits until it is ready. fail is told
// when it can't go on later.
func Start(ctx context.Context, c Config, fail func(error)) (*Server, error) {
	if c.Dir == "" {
		return nil, errors.New("a data directory is required")
	}
	if err := c.checkPeers(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(engineDir(c), 0o700); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	lock, err := lockDir(c.Dir)
	if err != nil {
		return nil, err
	}
	e := &Server{c: c, log: c.Logger, fail: fail, lock: lock, kick: make(chan struct{}, 1)}
	if err := e.prepare(ctx, c, fail); err != nil {
		return nil, errors.Join(err, e.Stop())
	}
	if !e.alone() {
		e.makeRoom(ctx, false) // in case the store was full when it ended
	}
	return e, nil
}

// Client returns the in-process client. The caller closes it before Stop.
func (e *Server) Client() *clientv3.Client { return e.client }

// Unwrap returns etcd itself, for tests that inject faults.
func (e *Server) Unwrap() *embed.Etcd { return e.etcd }

// MaxRequest returns the size limit of a transaction in bytes.
func (e *Server) MaxRequest() int { return maxRequest }

// Maintain ends the startup phase and starts the member's background tasks, which run
// until ctx ends. The caller waits for them before Stop.
func (e *Server) Maintain(ctx context.Context, tasks *sync.WaitGroup) {
	e.readsAlone.Store(false)
	for _, task := range []func(context.Context){e.upkeep, e.guard, e.announceAddress, e.boundSilence, e.nudge} {
		tasks.Go(func() { task(ctx) })
	}
}

// guard notices when the engine stops by itself.
func (e *Server) guard(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-e.etcd.Server.StopNotify():
		e.fail(errors.New("embedded etcd stopped unexpectedly"))
	}
}

// prepare looks at the directory and starts etcd as it demands.
func (e *Server) prepare(ctx context.Context, c Config, fail func(error)) error {
	if err := install(c.Dir); err != nil {
		return err
	}
	data := HasData(c.Dir)
	var err error
	if e.identity, err = identify(c); err != nil {
		return err
	}
	members, err := checkFiles(c, e.identity)
	if err != nil {
		return err
	}
	cfg, err := engineConfig(c, e.identity, len(members))
	if err != nil {
		return err
	}
	if err := refuseClone(ctx, c, e.identity.Name, members, cfg.PeerTLSInfo); err != nil {
		return err
	}
	return e.start(ctx, c, cfg, data && len(members) > 1, fail)
}

// start starts etcd and waits until it is in touch with the quorum, or, if it is
// a member already and the others don't come, until local data can be read.
func (e *Server) start(ctx context.Context, c Config, cfg *embed.Config, member bool, fail func(error)) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
	died := make(chan error, 1)
	removed := make(chan struct{})
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(engineLog(c.Logger, func(err error) {
		e.dead.Store(true)
		select {
		case died <- err:
		default:
		}
		fail(err)
	}, func() {
		if !e.removed.Swap(true) {
			close(removed)
			fail(ErrRemoved)
		}
	}))
	started := make(chan result, 1)
	go func() {
		// If the engine dies, by a panic or as fatalHook makes it, this is why.
		r := result{err: fmt.Errorf("%w: embedded etcd could not read its files", ErrDamaged)}
		defer func() {
			if p := recover(); p != nil {
				r.err = fmt.Errorf("%w (%v)", r.err, p)
			}
			started <- r
		}()
		etcd, err := embed.StartEtcd(cfg)
		r = result{etcd, err}
	}()
	select {
	case r := <-started:
		if r.err != nil {
			select {
			case cause := <-died:
				return causeOfDeath(cause)
			default:
				return r.err
			}
		}
		e.etcd = r.etcd
	case err := <-died:
		e.abandon(started, c.Logger)
		return causeOfDeath(err)
	case <-ctx.Done():
		e.abandon(started, c.Logger)
		return fmt.Errorf("%w: embedded etcd did not start in time: %w", ErrUnavailable, context.Cause(ctx))
	}
	var local <-chan time.Time
	e.mayReadAlone = member && c.LocalAfter >= 0 && e.identity.Started && e.identity.Previous == ""
	if e.mayReadAlone {
		t := time.NewTimer(c.LocalAfter)
		defer t.Stop()
		local = t.C
	}
	select {
	case <-e.etcd.Server.ReadyNotify():
	case <-local:
		c.Logger.Warn("the other members are unreachable; the store is read-only", "at", e.peerAddresses())
	case err := <-e.etcd.Err():
		return err
	case err := <-died:
		return causeOfDeath(err)
	case <-removed:
		return RemovedError{uint64(e.etcd.Server.MemberID())}
	case <-e.etcd.Server.StopNotify():
		// The reason came first, but select takes any case that is ready.
		if e.removed.Load() {
			return RemovedError{uint64(e.etcd.Server.MemberID())}
		}
		select {
		case err := <-died:
			return causeOfDeath(err)
		default:
		}
		return fmt.Errorf("%w: embedded etcd stopped while it was starting", ErrUnavailable)
	case <-ctx.Done():
		return fmt.Errorf("%w: embedded etcd did not reach a quorum in time: %w", ErrUnavailable, context.Cause(ctx))
	}
	e.client = newClient(e.etcd.Server, c.FenceKey, c.LeaderTimeout)
	return nil
}

// ReadOptions returns the options of a read. It is served from the local replica unless
// latest is set, and even then on a member that is starting without a quorum.
func (e *Server) ReadOptions(latest bool) []clientv3.OpOption {
	if latest && !e.readsAlone.Load() && !e.alone() {
		return nil
	}
	return []clientv3.OpOption{clientv3.WithSerializable()}
}

// AllowStaleReads lets a member that lost the quorum during startup read its local
// replica until Maintain, if the replica is fit for that.
func (e *Server) AllowStaleReads() {
	if e.mayReadAlone && !e.readsAlone.Swap(true) {
		e.log.Warn("the other members are unreachable again; the store is read-only", "at", e.peerAddresses())
	}
}

// alone tells that this member hasn't been in touch with a quorum yet.
func (e *Server) alone() bool {
	select {
	case <-e.etcd.Server.ReadyNotify():
		return false
	default:
		return true
	}
}

// result is what became of a start.
type result struct {
	etcd *embed.Etcd
	err  error
}

// abandon leaves a start alone that isn't waited for any more. The engine may
// still come up, and the directory is its own until it has gone again.
func (e *Server) abandon(started <-chan result, log *slog.Logger) {
	lock := e.lock
	e.lock = nil
	go func() {
		if r := <-started; r.err == nil {
			r.etcd.Close()
		}
		if err := lock.Close(); err != nil {
			log.Warn("could not unlock the data directory", "err", err)
		}
	}()
}

// causeOfDeath tells a full disk from files that make no sense.
func causeOfDeath(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}

// Stop ends etcd and gives the directory back.
func (e *Server) Stop() error {
	var err error
	if e.etcd != nil {
		done := make(chan struct{})
		go func() {
			defer close(done)
			e.handOver()
			e.etcd.Close()
		}()
		patience := stopTimeout
		if e.dead.Load() {
			patience = stopTimeoutDead
		}
		t := time.NewTimer(patience)
		defer t.Stop()
		select {
		case <-done:
		case <-t.C:
			// Its files stay locked until the process ends.
			return fmt.Errorf("%w: embedded etcd did not stop in %s", ErrUnavailable, patience)
		}
	}
	if e.lock != nil {
		err = e.lock.Close()
	}
	return err
}

// handOver stops etcd's server, having moved etcd's leader elsewhere if it is
// here. etcd itself would wait for 6 s for members that don't answer.
func (e *Server) handOver() {
	moved := make(chan struct{})
	go func() {
		defer close(moved)
		_ = e.etcd.Server.TryTransferLeadershipOnShutdown() // the others elect one otherwise
	}()
	t := time.NewTimer(3 * time.Duration(e.etcd.Config().ElectionMs) * time.Millisecond)
	defer t.Stop()
	select {
	case <-moved:
	case <-t.C:
	}
	e.etcd.Server.HardStop()
	<-moved
}
