package cni

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
)

// del implements DEL. It also follows an ADD that has failed, and a pod cannot end until it succeeds.
func del(ctx context.Context, args *skel.CmdArgs) error {
	var t struct {
		target
		AttachPods json.RawMessage `json:"attachPods"`
	}
	if json.Unmarshal(args.StdinData, &t) != nil {
		t.OVSDB = "" // it is not a string, so ADD has refused it
	}
	a := attachment{t.Name, args.ContainerID, args.IfName}
	err := detach(ctx, t.OVSDB, a)
	if t.AttachPods != nil {
		cleanUpPod(args.Netns, a)
	}
	return err
}

// detach removes the switch port and the veth pair of an attachment. Without a veth pair it does not
// insist on OVSDB: the node may have none. A port that stays is an orphan.
func detach(ctx context.Context, remote string, a attachment) error {
	db, err := connect(ctx, remote)
	if err != nil {
		veth, lookup := findVeth(a.hostName())
		if lookup == nil && veth == nil {
			return nil
		}
		return errors.Join(err, lookup)
	}
	defer db.close()
	ports := slices.DeleteFunc(db.ports(a.configuration), func(p switchPort) bool { return p.attachment != a })
	if err := db.removePorts(ctx, ports...); err != nil {
		return err
	}
	return removeVeths(a)
}

// removeVeths removes the veth pairs of an attachment.
func removeVeths(a attachment) error {
	return errors.Join(removeVeth(a.ingress().hostName()), removeVeth(a.hostName()))
}

// collect implements GC.
func collect(ctx context.Context, args *skel.CmdArgs) error {
	var c struct {
		target
		Valid json.RawMessage `json:"cni.dev/valid-attachments"`
	}
	if err := json.Unmarshal(args.StdinData, &c); err != nil {
		return errorf(types.ErrDecodingFailure, "read the configuration: %v", err)
	}
	db, err := connect(ctx, c.OVSDB)
	if err != nil {
		return err
	}
	defer db.close()
	if c.Valid == nil { // no list is not an empty list
		return removeOrphans(ctx, db, c.Name)
	}
	var valid []types.GCAttachment
	if err := json.Unmarshal(c.Valid, &valid); err != nil {
		return errorf(types.ErrDecodingFailure, "read cni.dev/valid-attachments: %v", err)
	}
	stale := slices.DeleteFunc(db.ports(c.Name), func(p switchPort) bool {
		return slices.Contains(valid, types.GCAttachment{ContainerID: p.containerID, IfName: p.ifName})
	})
	return removeAttachments(ctx, db, stale)
}

// removeAttachments removes switch ports with their veth pairs.
func removeAttachments(ctx context.Context, db *database, stale []switchPort) error {
	errs := []error{db.removePorts(ctx, stale...)}
	for _, p := range stale {
		errs = append(errs, removeVeths(p.attachment))
	}
	return errors.Join(errs...)
}

// removeOrphans removes the switch ports of a configuration whose veth pair is gone. It cannot hit an ADD
// in progress, which creates the pair first.
func removeOrphans(ctx context.Context, db *database, configuration string) error {
	var orphans []switchPort
	for _, p := range db.ports(configuration) {
		veth, err := findVeth(p.name)
		if err != nil {
			return err
		}
		if veth == nil {
			orphans = append(orphans, p)
		}
	}
	return db.removePorts(ctx, orphans...)
}
