package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/rest"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
)

// adoptSwitchesTimeout bounds how long an adoption of switches may take.
const adoptSwitchesTimeout = 25 * time.Second

// adoptSwitches takes over switches that another kvnet controls, or has controlled: this
// server becomes their MASTER, under a generation that is newer than all that they know.
func (a adopter) adoptSwitches(ctx context.Context, l *leading, r rest.AdoptRequest) (out api.AdoptReport, err error) {
	restored := a.s.original() != store.OriginalGone
	if restored && r.Switch != 0 {
		return out, rest.AdoptRefusal("a restored or moved store takes all switches or none; leave out --switch")
	}
	if restored {
		if out.Warnings, err = a.checkOriginal(ctx, r.DryRun); err != nil {
			return out, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, adoptSwitchesTimeout)
	defer cancel()
	var found []*openflow.Session
	for _, x := range a.s.of.Sessions() {
		if x.Foreign() != "" && (r.Switch == 0 || r.Switch == x.DPID()) {
			found = append(found, x)
		}
	}
	hosts, warnings := a.s.lockedHosts(ctx, r.Switch, restored)
	out.Warnings = slices.Concat(out.Warnings, warnings, a.s.missingNodes(), a.s.unreadHosts())
	for _, h := range hosts {
		out.Hosts = append(out.Hosts, h.node.Hostname)
	}
	if r.Switch != 0 && len(found)+len(hosts) == 0 {
		out.Switches = []api.AdoptView{{ID: r.Switch.String(), Error: "the switch is not connected, or belongs to this kvnet already"}}
		return out, nil
	}
	counted := !restored || l.engine.Planned()
	if !counted && len(found) > 0 {
		out.Warnings = append(out.Warnings, "the changes to the switches cannot be counted, because a restored store computes its rules after the adoption")
	}
	views := make([]reconcile.AdoptView, len(found))
	var wg sync.WaitGroup
	for i, x := range found {
		if views[i].DPID = x.DPID(); counted {
			wg.Go(func() { views[i] = l.engine.Preview(ctx, x) })
		}
	}
	wg.Wait()
	if !r.DryRun && (restored || len(found)+len(hosts) > 0) {
		if err := a.s.takeSwitches(ctx, l, found, hosts, views, r.Switch == 0); err != nil {
			return out, err
		}
	}
	for _, v := range views {
		if counted || v.Err != nil {
			out.Switches = append(out.Switches, adoptView(v))
		}
	}
	return out, nil
}

// checkOriginal refuses to take the switches from the running cluster that the store came from. A dry run gets a warning.
func (a adopter) checkOriginal(ctx context.Context, dryRun bool) (warnings []string, err error) {
	connection, err := a.s.originalConnection(ctx, !dryRun)
	switch {
	case err != nil:
		return nil, fmt.Errorf("check whether the cluster that the store came from still runs: %w", err)
	case connection == nil:
		return nil, nil
	case dryRun:
		return []string{fmt.Sprintf("the cluster that the store came from seems to be running: %s; --yes is refused until all its servers have stopped", connection)}, nil
	}
	return nil, rest.AdoptConflict(fmt.Sprintf("the cluster that the store came from still runs: %s; stop all its servers first", connection))
}

// missingNodes warns of hosts that would lose their rules, because their nodes have not been created again.
func (s *server) missingNodes() (warnings []string) {
	for _, stray := range s.of.Strays() {
		if stray.Node != "" {
			warnings = append(warnings, fmt.Sprintf("node %s does not exist; create it first, or its host %s loses its rules", stray.Node, stray.Address))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// lockedHost is the host of a node whose database names a leader of another kvnet.
type lockedHost struct {
	node       *model.Node
	generation uint64
}

// lockedHosts finds all such hosts, or only that of a switch. Their switches may be connecting to servers that are gone.
// A restored store that has not taken the switches is locked out of every host.
func (s *server) lockedHosts(ctx context.Context, only model.DPID, restored bool) (hosts []lockedHost, warnings []string) {
	db := s.db.Snapshot()
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(32)
	for n := range db.Nodes() {
		h := db.Host(n.Hostname)
		if locked := restored || h != nil && h.LockedOut; !locked || only != 0 && db.NodeByBridge(only) != n {
			continue
		}
		g.Go(func() error {
			inventory, err := diagnoser{s}.inventory(ctx, n)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				warnings = append(warnings, fmt.Sprintf("the host of node %s cannot be read, so a cluster that still runs may lose it: %v", n.Hostname, err))
			} else {
				hosts = append(hosts, lockedHost{n, inventory.Generation})
			}
			return nil
		})
	}
	_ = g.Wait() // what fails is a warning
	slices.SortFunc(hosts, func(a, b lockedHost) int { return cmp.Compare(a.node.Hostname, b.node.Hostname) })
	slices.Sort(warnings)
	return hosts, warnings
}

// takeSwitches has switches of another kvnet asked for the role MASTER, and puts into
// views which of them refuse. With all, the store then takes those for its own, too, that
// the same kvnet has controlled and that connect later.
func (s *server) takeSwitches(ctx context.Context, l *leading, found []*openflow.Session, hosts []lockedHost, views []reconcile.AdoptView, all bool) error {
	if err := s.beginSurvey(ctx); err != nil {
		return fmt.Errorf("record that the switches have unknown rules: %w", err)
	}
	var newest uint64
	var epochs []uint32
	adopt := func(d model.DPID, g uint64) {
		s.adopted.add(d, g)
		newest = max(newest, g)
		if epoch := uint32(g >> 32); epoch != 0 {
			epochs = append(epochs, epoch)
		}
	}
	for _, x := range found {
		_, g := x.Role()
		adopt(x.DPID(), g)
		s.log.Warn("adopted a switch of another kvnet", "switch", x.DPID(), "its_generation", g)
	}
	for _, h := range hosts {
		adopt(h.node.IntegrationDPID(), h.generation)
	}
	if newest < l.term.Generation() {
		s.of.Examine()
	} else {
		s.noteGeneration(newest)
		if _, err := s.raiseEpoch(ctx, l.term); err != nil {
			return err
		}
		s.node.Renew()
	}
	for i, x := range found {
		views[i].Err = s.awaitMaster(ctx, x.DPID())
	}
	if !all {
		return nil
	}
	return s.node.Store().AdoptEpochs(ctx, epochs...)
}

// beginSurvey keeps ids from getting new rules while an adopted switch may have another tenant's for them.
func (s *server) beginSurvey(ctx context.Context) error {
	revision, err := s.addHoldDowns(ctx, []*model.HoldDown{{Identifier: model.HoldDownSurvey}})
	if err != nil {
		return err
	}
	return s.db.WaitRevision(ctx, revision)
}

// awaitMaster waits until this server is MASTER of a switch.
func (s *server) awaitMaster(ctx context.Context, d model.DPID) error {
	sub, snap := s.db.Subscribe()
	defer sub.Close()
	for {
		sw := snap.Switch(d)
		if sw != nil && sw.Connected && !sw.Foreign && sw.Role == model.RoleMaster {
			return nil
		}
		var err error
		if snap, _, err = sub.Next(ctx); err != nil {
			why := "it is not connected"
			if sw != nil && sw.LastError != "" {
				why = sw.LastError
			}
			return fmt.Errorf("the switch has not made this server its MASTER in time: %w", errors.New(why))
		}
	}
}
