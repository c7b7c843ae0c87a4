package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/renameio/v2"
	"golang.org/x/time/rate"

	"kvnet/cluster/node"
	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/openflow"
)

// A data directory records where the switches have reached its server. One that starts elsewhere has moved or is a
// copy, and only the nodes can tell which (original.go).

const locationFile = "location.json"

// reconnectTime is ample for a switch to connect to a server that has just started.
const reconnectTime = 5 * time.Second

// location is the content of locationFile.
type location struct {
	Version int `json:"version"`
	// Advertised is the address that the server gives to switches, if it is the same for all.
	Advertised string `json:"advertised"`
	// Local is an address of the machine at which a switch has connected. A copy may keep its original's settings, but not that.
	Local netip.Addr `json:"local,omitzero"`
}

const locationVersion = 1

func readLocation(dir string) (l location, err error) {
	text, err := os.ReadFile(filepath.Join(dir, locationFile))
	if err == nil {
		err = json.Unmarshal(text, &l)
	}
	return l, err
}

func (s *server) writeLocation(local netip.Addr) error {
	text, err := json.Marshal(location{locationVersion, s.controllers.Address(), local})
	if err != nil {
		return err
	}
	return renameio.WriteFile(filepath.Join(s.c.DataDir, locationFile), text, 0o600, renameio.WithTempDir(s.c.DataDir))
}

func (s *server) isAt(l location) bool {
	return l.Advertised == s.controllers.Address() && (!l.Local.IsValid() || isThisMachine(l.Local))
}

// hasServed reports whether the store has ever reached a node, which may be nil.
func hasServed(db state.Snapshot, n *model.Node) bool {
	if n == nil {
		return false
	}
	status := db.NodeStatus(n.Hostname)
	return status != nil && (status.State != model.NodeInit || status.InterfacesKnown)
}

// hasMoved reports whether this server leads a store whose switches may be connected to another copy of it.
func (s *server) hasMoved(ctx context.Context) bool {
	db := s.db.Snapshot()
	switch {
	case len(s.c.StoreEndpoints) > 0: // a copy of the server is one more member
		return false
	case !slices.ContainsFunc(slices.Collect(db.Nodes()), func(n *model.Node) bool { return hasServed(db, n) }):
		return false
	}
	recorded, err := readLocation(s.c.DataDir)
	if err == nil && s.isAt(recorded) {
		return false
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot read where this server has run before", "error", err)
	}
	// Without a record, a switch that connects shows that the server is where it was. So does one at another member.
	hasSwitch := func(m node.Member) bool { return m.Name != s.c.Name && m.Switches != nil && *m.Switches > 0 }
	isServed := func(x *openflow.Session) bool { return hasServed(db, db.NodeByBridge(x.DPID())) }
	for began := time.Now(); time.Since(began) < reconnectTime+s.node.Grace(); {
		if slices.ContainsFunc(s.node.Members(), hasSwitch) || err != nil && slices.ContainsFunc(s.of.Sessions(), isServed) {
			return false
		}
		if !pause.For(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}

// checkLocation starts the check for the original if the server has moved. It must precede all work of a term.
func (s *server) checkLocation(ctx context.Context) error {
	if !s.c.ManageBridges {
		return nil
	}
	if s.original() == store.OriginalGone {
		if s.isInPlace {
			return nil
		}
		if !s.hasMoved(ctx) {
			s.isInPlace = ctx.Err() == nil
			return ctx.Err()
		}
		s.log.Info("the data directory has moved; the switches stay as they are until its former server is known to have stopped")
		if err := s.node.Store().SuspectOriginal(ctx); err != nil {
			return fmt.Errorf("store that the data directory has moved: %w", err)
		}
		if err := s.catchUp(ctx); err != nil {
			return err
		}
		s.of.Examine()
	}
	// The store has the suspicion now, and the next term must not raise it again.
	if err := s.writeLocation(netip.Addr{}); err != nil {
		return fmt.Errorf("record this server's location: %w", err)
	}
	return nil
}

// recordLocation writes locationFile once a switch obeys the cluster through this server. Loopback is on every machine,
// so it then goes on waiting for a remote switch, until ctx ends.
func (s *server) recordLocation(ctx context.Context) {
	var recorded netip.Addr
	warning := rate.Sometimes{Interval: time.Hour}
	for (!recorded.IsValid() || recorded.IsLoopback()) && pause.For(ctx, pause.Aligned(examineInterval)) {
		local := s.localAddress()
		if !local.IsValid() || local == recorded {
			continue
		}
		if err := s.writeLocation(local); err != nil {
			warning.Do(func() { s.log.Warn("cannot record this server's location; retrying", "error", err) })
			continue
		}
		recorded = local
	}
}

// localAddress returns where a switch that has given this server a role has reached it, if possible not on loopback.
func (s *server) localAddress() (local netip.Addr) {
	for _, x := range s.of.Sessions() {
		at, err := netip.ParseAddrPort(x.LocalAddr())
		if role, _ := x.Role(); err != nil || x.Foreign() != "" || role != model.RoleMaster && role != model.RoleSlave {
			continue
		}
		if local = at.Addr().Unmap(); !local.IsLoopback() {
			break
		}
	}
	return local
}
