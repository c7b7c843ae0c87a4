package leader

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

// Learned stores the MAC of a router's upstream router that was seen in an ARP
// reply. It does nothing if the router has another upstream router by now.
func (d *Decider) Learned(ctx context.Context, router string, peerIP netip.Addr, mac model.MAC) error {
	err := d.learn(ctx, router, func(r *model.Router, st *model.RouterStatus) bool {
		if r.Peer == nil || r.Peer.IP != peerIP || st.PeerIP != peerIP || st.PeerWrite != r.Peer.Write || st.PeerMAC == mac {
			return false
		}
		st.PeerMAC = mac
		return true
	})
	if err != nil {
		return fmt.Errorf("store the MAC %s of peer router %s of router %q: %w", mac, peerIP, router, err)
	}
	return nil
}

// OtherPortsChanged stores for which connections of a router SNAT has chosen another port.
// change gets those that are stored, which it must not modify.
func (d *Decider) OtherPortsChanged(ctx context.Context, router string, change func([]model.OtherPort) []model.OtherPort) error {
	err := d.learn(ctx, router, func(_ *model.Router, st *model.RouterStatus) bool {
		old := st.OtherPorts
		st.OtherPorts = change(old)
		return !slices.Equal(old, st.OtherPorts)
	})
	if err != nil {
		return fmt.Errorf("store remapped SNAT ports of router %q: %w", router, err)
	}
	return nil
}

// learn stores what was seen of a router. change tells whether it has changed anything.
func (d *Decider) learn(ctx context.Context, router string, change func(*model.Router, *model.RouterStatus) bool) error {
	for {
		snap := d.c.DB.Snapshot()
		r, old := snap.Router(router), snap.RouterStatus(router)
		if r == nil || old == nil {
			return nil
		}
		next := *old
		if !change(r, &next) {
			return nil
		}
		rev, err := d.c.Store.Decide(ctx, d.c.Term, []store.Decision{{Old: old, New: &next}})
		if err == nil {
			return d.c.DB.WaitRevision(ctx, rev)
		}
		if !errors.Is(err, store.ErrConflict) {
			return err
		}
		// Somebody decided about the router meanwhile: look again when the
		// snapshot shows it.
		if err := d.c.DB.Wait(ctx, func(s state.Snapshot) bool { return s.RouterStatus(router) != old }); err != nil {
			return err
		}
	}
}
