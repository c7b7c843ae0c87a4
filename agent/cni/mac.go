package cni

import (
	"context"
	"fmt"
	"net"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"

	"kvnet/model"
	"kvnet/southbound/externalids"
)

// assignMAC gives the container's interface the MAC of its VM's port, so that the guest has the same at each start.
// It does nothing unless addPorts has requested one. For an interface with a MAC of its own, it only awaits the response.
func assignMAC(ctx context.Context, db *database, s *sandbox, r *request, container netlink.Link) error {
	port, err := db.waitMAC(ctx, r.attachment)
	if err != nil || r.mac != nil || port.macResponse == "" || port.macResponse == externalids.NoMAC {
		return err
	}
	return setMAC(ctx, db, s, r, container, port.macResponse)
}

// setMAC gives the container's interface a MAC from the leader.
func setMAC(ctx context.Context, db *database, s *sandbox, r *request, container netlink.Link, text string) error {
	mac, err := model.ParseMAC(text)
	if err == nil {
		err = s.links.LinkSetHardwareAddr(container, mac[:])
	}
	if err != nil {
		return fmt.Errorf("give interface %s the MAC %q: %w", r.ifName, model.Shown(text), err)
	}
	container.Attrs().HardwareAddr = net.HardwareAddr(mac[:])
	return db.setExternalID(ctx, r.attachment, externalids.AttachedMAC, mac.String())
}

// waitMAC returns the switch port once the leader has responded, or is known not to. A refusal is an error.
func (d *database) waitMAC(ctx context.Context, a attachment) (switchPort, error) {
	missing := errorf(types.ErrTryAgainLater, "the kvnet leader has sent no MAC for interface %s: "+
		"it must reach this node's OVSDB, and find the pod in a VirtualMachineInstance; see kvnet check", a.ifName)
	port, err := d.awaitResponse(ctx, a, responseGrace, missing, func(p switchPort) bool {
		return !p.macRequested || p.macResponse != "" || p.macRefusal != "" || !d.leaderAssignsMACs()
	})
	if port.macRefusal == externalids.NotALauncher {
		return port, errNotALauncher
	}
	if port.macRefusal != "" {
		return port, errorf(types.ErrTryAgainLater, "%s", port.macRefusal)
	}
	return port, err
}

func (d *database) leaderAssignsMACs() bool {
	for root := range d.replica.Tables().All(tableRoot) {
		term, _ := root.Key("external_ids", externalids.Term)
		macTerm, _ := root.Key("external_ids", externalids.MACTerm)
		return macTerm != "" && macTerm == term
	}
	return false
}
