package vswitch

import (
	"context"
	"time"

	"kvnet/internal/externalids"
	"kvnet/model"
	"kvnet/southbound/ovsdb"
)

// macRetry is how often Config.MACOf is asked again while a plugin waits.
const macRetry = 100 * time.Millisecond

// respondWithMACs responds to the CNI plugin's requests, and reports whether some must wait. It needs no fence: it replaces
// nothing, and a guest that got a former leader's MAC keeps it.
func (k *Keeper) respondWithMACs(ctx context.Context, s *ovsdb.Session, tables *ovsdb.Tables) (pending bool, err error) {
	var ops []ovsdb.Operation
	for row := range tables.All(tableInterface) {
		if !row.HasExternalID(externalids.MACRequest) || row.HasExternalID(externalids.MACResponse) {
			continue
		}
		mac, known := k.macOf(name(row))
		if !known {
			pending = true
			continue
		}
		response := externalids.NoMAC
		if !mac.IsZero() {
			response = mac.String()
		}
		ops = append(ops, ovsdb.Mutate(tableInterface, []ovsdb.Mutation{insertIDs(map[string]string{externalids.MACResponse: response})}, ovsdb.IsRow(row.ID)))
	}
	if len(ops) > 0 {
		_, err = s.Transact(ctx, ops...)
	}
	return pending, err
}

func (k *Keeper) macOf(name string) (mac model.MAC, known bool) {
	if k.cfg.MACOf == nil {
		return mac, !k.host.LockedOut
	}
	for _, i := range k.host.Interfaces {
		if i.Name == name {
			return k.cfg.MACOf(i)
		}
	}
	return mac, false
}
