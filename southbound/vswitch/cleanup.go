package vswitch

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strconv"

	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Cleanup removes what any cluster has made on a host and restores what it has adopted, as the
// deletion of the node would, but without a server. It returns the bridges that are gone. A
// bridge with somebody else's port stays, and the error names it.
func Cleanup(ctx context.Context, remote ovsdb.Remote) (removed []string, err error) {
	s, err := ovsdb.Dial(ctx, remote, ovsdb.Config{})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	replica, err := s.Monitor(ctx, columns)
	if err != nil {
		return nil, err
	}
	before := newView(replica.Tables())
	if before == nil {
		return nil, nil
	}
	owner, _ := before.root.Key("external_ids", keyCluster)
	former, _ := before.root.Key("external_ids", keyFormer) // it may have left a bridge that was in use
	if cluster := cmp.Or(owner, former); cluster != "" {
		term, _ := before.root.Key("external_ids", keyTerm)
		generation, _ := strconv.ParseUint(term, 10, 64) // as in fence.standing
		err = wantNothing(ctx, Config{Remote: remote, Cluster: cluster, Generation: generation, Logger: slog.New(slog.DiscardHandler)})
	}
	if err == nil {
		_, err = s.Transact(ctx, ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of(keyFormer, keyTerm, externalids.MACTerm)}}))
	} else {
		_, _ = s.Transact(ctx, ovsdb.Comment("kvnet cleanup")) // only brings the replica up to date
	}
	for name, bridge := range before.bridges {
		if replica.Tables().Get(tableBridge, bridge.ID) == nil {
			removed = append(removed, name)
		}
	}
	return removed, err
}

// wantNothing runs a Keeper until it has released the host or can get no further.
func wantNothing(ctx context.Context, cfg Config) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := context.DeadlineExceeded
	cfg.Changed = func(h Host) {
		switch {
		case ctx.Err() != nil:
			return
		case h.Reason != "":
			result = errors.New(h.Reason)
		case h.Settled:
			result = nil
			for _, p := range h.Problems {
				result = errors.Join(result, errors.New(p.String()))
			}
		default:
			return
		}
		cancel()
	}
	k := New(cfg)
	k.Want(nil)
	k.Run(ctx)
	return result
}
