package vswitch

import (
	"cmp"
	"context"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// responseRetry is how often Config.MACOf and Config.IPOf are asked again without Config.Progress, because their waits have timeouts.
const responseRetry = 250 * time.Millisecond

// pluginRequests are the keys by which the CNI plugin asks the leader.
var pluginRequests = []struct {
	request   string
	responses []string // any of which ends the request
	respond   func(k *Keeper, name string) (key, value string, known bool)
}{
	{externalids.MACRequest, []string{externalids.MACResponse, externalids.MACRefusal}, (*Keeper).macResponse},
	{externalids.IPRequest, []string{externalids.IPResponse}, (*Keeper).ipResponse},
}

// respondToPlugins responds to the CNI plugin's requests, and reports whether some must wait. It needs no fence: it replaces
// nothing, and an interface that got a former leader's values keeps them.
func (k *Keeper) respondToPlugins(ctx context.Context, s *ovsdb.Session, tables *ovsdb.Tables) (pending bool, err error) {
	var ops []ovsdb.Operation
	for row := range tables.All(tableInterface) {
		for _, r := range pluginRequests {
			if !row.HasExternalID(r.request) || slices.ContainsFunc(r.responses, row.HasExternalID) {
				continue
			}
			key, value, known := r.respond(k, name(row))
			if !known {
				pending = true
				continue
			}
			ops = append(ops, ovsdb.Mutate(tableInterface, []ovsdb.Mutation{insertIDs(map[string]string{key: value})}, ovsdb.IsRow(row.ID)))
		}
	}
	if len(ops) > 0 {
		_, err = s.Transact(ctx, ops...)
	}
	return pending && len(ops) == 0, err // after a response, the replica changes
}

func (k *Keeper) macResponse(name string) (key, value string, known bool) {
	mac, known := askAbout(k, name, k.cfg.MACOf)
	if !known {
		return "", "", false
	}
	reason, known := askAbout(k, name, k.cfg.RefusalOf)
	switch {
	case reason != "":
		return externalids.MACRefusal, reason, known
	case mac.IsZero():
		return externalids.MACResponse, externalids.NoMAC, known
	}
	return externalids.MACResponse, mac.String(), known
}

func (k *Keeper) ipResponse(name string) (key, value string, known bool) {
	value, known = askAbout(k, name, k.cfg.IPOf)
	return externalids.IPResponse, cmp.Or(value, externalids.IPConfig{}.Encode()), known
}

// askAbout calls a function of Config, which may be nil, for the interface with a name.
func askAbout[T any](k *Keeper, name string, ask func(Interface) (T, bool)) (none T, known bool) {
	if ask == nil {
		return none, !k.host.LockedOut
	}
	for _, i := range k.host.Interfaces {
		if i.Name == name {
			return ask(i)
		}
	}
	return none, false
}

func ipRequestOf(iface *ovsdb.Record) model.IPRequest {
	if !iface.HasExternalID(externalids.IPRequest) {
		return model.IPRequest{}
	}
	text, responded := iface.Key("external_ids", externalids.IPResponse)
	if !responded {
		return model.IPRequest{State: model.IPPending}
	}
	c, err := externalids.ParseIPConfig(text)
	if err == nil && c.Refusal == "" && c.Network == "" {
		return model.IPRequest{State: model.IPIgnored}
	}
	mac, macErr := model.ParseMAC(c.MAC)
	if err != nil || macErr != nil {
		return model.IPRequest{State: model.IPRefused}
	}
	r := model.IPRequest{State: model.IPGranted, NetworkID: c.Network, MAC: mac}
	r.OmittedRoutes, _ = iface.Key("external_ids", externalids.OmittedRoutes)
	for _, s := range c.Subnets {
		if s.Prefix.Addr().Is4() {
			r.IP = s.Address
		} else {
			r.IP6 = s.Address
		}
	}
	return r
}
