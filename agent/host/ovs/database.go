// Package ovs connects to the host's own Open vSwitch: its database, its control socket and its bridges.
package ovs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"kvnet/internal/pause"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Names in the database.
const (
	TableRoot       = "Open_vSwitch"
	TableManager    = "Manager"
	TableSSL        = "SSL"
	TableController = "Controller"
	TableBridge     = "Bridge"
	TablePort       = "Port"
	TableInterface  = "Interface"
	ExternalIDs     = "external_ids"
)

// monitored are the columns that duties and preflight checks can read.
var monitored = map[string][]string{
	TableRoot:       {"manager_options", "ssl", ExternalIDs},
	TableManager:    {"target", "is_connected", "status", ExternalIDs},
	TableSSL:        {"private_key", "certificate", "ca_cert", ExternalIDs},
	TableController: {"target", "is_connected", "status", ExternalIDs},
	TableBridge:     {"name", "datapath_type"},
	TablePort:       {"name", ExternalIDs},
	TableInterface:  {"name", "type", "options"},
}

// reconnectDelay is short, because after a restart of ovsdb-server the agent looks stopped for that long.
const reconnectDelay = 250 * time.Millisecond

// ErrNotRunning says that the database has no socket.
var ErrNotRunning = errors.New("it is not running")

// Snapshot is the database at one moment.
type Snapshot struct {
	// Tables and Root, the row of TableRoot, are nil if Err is not.
	Tables *ovsdb.Tables
	Root   *ovsdb.Record
	Err    error
	// Connected is when the connection was made.
	Connected time.Time
}

// Database is a replica of the host's OVSDB. Its owner calls Run, or Connect and Close. Any goroutine may read and write it.
type Database struct {
	remote  ovsdb.Remote
	current atomic.Pointer[connection]
	tried   chan struct{}
}

// connection is the result of an attempt to connect.
type connection struct {
	session *ovsdb.Session
	replica *ovsdb.Replica
	since   time.Time
	err     error
}

// NewDatabase returns a Database that is not connected.
func NewDatabase(runDir string) *Database {
	d := &Database{remote: ovsdb.Remote{Method: "unix", Address: filepath.Join(runDir, "db.sock")}, tried: make(chan struct{})}
	d.current.Store(&connection{err: errors.New("it is not connected yet")})
	return d
}

// Remote returns the database's socket.
func (d *Database) Remote() ovsdb.Remote { return d.remote }

// Connect tries to connect once. Snapshot has the result.
func (d *Database) Connect(ctx context.Context) { d.current.Store(d.dial(ctx)) }

func (d *Database) dial(ctx context.Context) *connection {
	session, err := ovsdb.Dial(ctx, d.remote, ovsdb.Config{})
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ErrNotRunning, err)
	}
	if err != nil {
		return &connection{err: err}
	}
	replica, err := session.Monitor(ctx, monitored)
	if err != nil {
		session.Close()
		return &connection{err: err}
	}
	return &connection{session: session, replica: replica, since: time.Now()}
}

// Close ends the connection.
func (d *Database) Close() {
	if c := d.current.Load(); c.err == nil {
		c.session.Close()
	}
}

// Run stays connected until ctx ends, and calls changed after each new connection and change. It also holds the
// presence lock. The host report outlives the agent, but the lock does not, so any server can see whether the agent runs.
func (d *Database) Run(ctx context.Context, changed func()) {
	d.Connect(ctx)
	close(d.tried)
	for {
		if c := d.current.Load(); c.err == nil {
			c.session.CloseFor(c.follow(ctx, changed))
		}
		if !pause.For(ctx, reconnectDelay) {
			return
		}
		d.Connect(ctx)
	}
}

// Tried is closed when Run has made its first attempt to connect.
func (d *Database) Tried() <-chan struct{} { return d.tried }

// follow returns why it has ended.
func (c *connection) follow(ctx context.Context, changed func()) error {
	if _, err := c.session.Lock(ctx, externalids.PresenceLock); err != nil {
		return fmt.Errorf("request the agent's lock: %w", err)
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.session.Done():
			return c.session.Err()
		case <-c.replica.Changed():
			changed()
		}
	}
}

// Snapshot never waits.
func (d *Database) Snapshot() Snapshot {
	c := d.current.Load()
	if c.err != nil {
		return Snapshot{Err: c.err}
	}
	if err := c.session.Err(); err != nil {
		return Snapshot{Err: err}
	}
	tables := c.replica.Tables()
	for root := range tables.All(TableRoot) {
		return Snapshot{Tables: tables, Root: root, Connected: c.since}
	}
	return Snapshot{Err: errors.New("its database is not initialized")}
}

// Transact runs operations as one transaction, if there are any.
func (d *Database) Transact(ctx context.Context, ops ...ovsdb.Operation) error {
	if len(ops) == 0 {
		return nil
	}
	c := d.current.Load()
	if c.err != nil {
		return c.err
	}
	_, err := c.session.Transact(ctx, ops...)
	return err
}

// MutateRoot changes a column of the root row.
func MutateRoot(column, mutator string, value ovsdb.Value) ovsdb.Operation {
	return ovsdb.Mutate(TableRoot, []ovsdb.Mutation{{Column: column, Mutator: mutator, Value: value}})
}

// DeletePort takes a port out of its bridge.
func DeletePort(port *ovsdb.Record) ovsdb.Operation {
	return ovsdb.Mutate(TableBridge, []ovsdb.Mutation{{Column: "ports", Mutator: "delete", Value: ovsdb.Of(port.ID)}})
}
