package vswitch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/flowsave"
	"kvnet/southbound/ovsdb"
)

// Open vSwitch drops the rules of a bridge that gets its first controller or loses its
// last one. Those of a bridge that kvnet has not made are put back. Only the bridge
// itself knows them. It listens at its management socket, which is beside the database's;
// if that is another host's, a passive controller makes the bridge listen there as well.
// Whoever may write to the database could do the same.

const (
	// preserveTimeout bounds the whole: reading, changing, putting back.
	preserveTimeout = 30 * time.Second
	// nowhere is a controller that a bridge has until its rules are back. The real ones
	// come after that, so that they find the rules, and don't lose theirs to them.
	nowhere = "tcp:127.0.0.1:9"
)

// preserve runs change, after which ovs-vswitchd drops the rules of the bridge, and puts
// those that keep returns back.
func (k *Keeper) preserve(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, bridge *ovsdb.Record,
	keep func(*flowsave.Rules) *flowsave.Rules, change func() error) error {
	conn, err := k.dialBridge(ctx, s, replica, bridge)
	if err != nil {
		return fmt.Errorf("read its rules: %w", err)
	}
	defer conn.Close()
	// Closing the connection ends the reading when ctx ends.
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := conn.SetDeadline(time.Now().Add(preserveTimeout)); err != nil {
		return err
	}
	c, err := flowsave.Open(conn)
	if err != nil {
		return fmt.Errorf("read its rules: %w", err)
	}
	rules, err := c.Save()
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	if err := k.awaitApplied(ctx, s, replica); err != nil {
		return err
	}
	rules = keep(rules)
	k.log.Info("restoring a bridge's rules after its controllers changed", "bridge", name(bridge), "rules", rules.Len())
	return c.Restore(rules)
}

// firstController gives a bridge of somebody else its first controller without losing
// its rules. The controllers that are wanted come after that.
func (k *Keeper) firstController(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, bridge *ovsdb.Record) error {
	all := func(r *flowsave.Rules) *flowsave.Rules { return r }
	return k.preserve(ctx, s, replica, bridge, all, func() error { return k.addController(ctx, s, bridge, nowhere) })
}

// withoutController runs a change that takes the last controller away from a bridge of
// somebody else. kvnet's own rules go.
func (k *Keeper) withoutController(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, bridge *ovsdb.Record, change func() error) error {
	others := func(r *flowsave.Rules) *flowsave.Rules { return r.Without(flow.CookieMark, flow.CookieMask) }
	return k.preserve(ctx, s, replica, bridge, others, change)
}

// addController adds a controller of kvnet's own. It goes with the next comparison.
func (k *Keeper) addController(ctx context.Context, s *ovsdb.Session, bridge *ovsdb.Record, target string) error {
	columns := marker(k.cfg.Cluster).new(controllerSettings()).row()
	columns["target"] = ovsdb.Of(target)
	return k.transact(ctx, s, k.fence.wait(), ovsdb.Insert(tableController, "c", columns),
		ovsdb.Mutate(tableBridge, []ovsdb.Mutation{{Column: "controller", Mutator: "insert", Value: ovsdb.Of(ovsdb.Named("c"))}}, ovsdb.IsRow(bridge.ID)),
		nextConfiguration())
}

// dialBridge connects to a bridge by OpenFlow.
func (k *Keeper) dialBridge(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, bridge *ovsdb.Record) (net.Conn, error) {
	r, cfg := s.Peer()
	if r.Method == "unix" {
		socket := filepath.Join(filepath.Dir(r.Address), name(bridge)+".mgmt")
		return ovsdb.Remote{Method: "unix", Address: socket}.Connect(ctx, "the bridge", cfg)
	}
	database, err := netip.ParseAddrPort(r.Address)
	if err != nil {
		return nil, err
	}
	at := netip.AddrPortFrom(database.Addr(), k.cfg.BridgePort)
	host := at.Addr().String()
	if at.Addr().Is6() {
		host = "[" + host + "]"
	}
	target := fmt.Sprintf("p%s:%d:%s", r.Method, at.Port(), host)
	if err := k.addController(ctx, s, bridge, target); err != nil {
		return nil, err
	}
	if err := k.awaitApplied(ctx, s, replica); err != nil {
		return nil, err
	}
	conn, err := ovsdb.Remote{Method: r.Method, Address: at.String()}.Connect(ctx, "the bridge", cfg)
	if err != nil {
		// It doesn't go on listening for nothing.
		return nil, errors.Join(err, k.removeController(ctx, s, replica, bridge, target))
	}
	return conn, nil
}

// removeController takes a controller of addController away.
func (k *Keeper) removeController(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, bridge *ovsdb.Record, target string) error {
	gone := ovsdb.Set{}
	for c := range replica.Tables().All(tableController) {
		if ovsdb.Atom[string](c, "target") == target && marker(k.cfg.Cluster).made(c) {
			gone = append(gone, c.ID)
		}
	}
	return k.transact(ctx, s, k.fence.wait(),
		ovsdb.Mutate(tableBridge, []ovsdb.Mutation{{Column: "controller", Mutator: "delete", Value: gone}}, ovsdb.IsRow(bridge.ID)),
		nextConfiguration())
}

// awaitApplied waits until ovs-vswitchd has done what the database says.
func (k *Keeper) awaitApplied(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica) error {
	defer k.wake() // the changes that are read here are to be looked at
	deadline := time.After(preserveTimeout)
	for {
		if v := newView(replica.Tables()); v != nil && v.applied() {
			return nil
		}
		select {
		case <-replica.Changed():
		case <-s.Done():
			return s.Err()
		case <-ctx.Done():
			return ctx.Err()
		case <-deadline:
			return errors.New("ovs-vswitchd has not applied the OVSDB configuration")
		}
	}
}
