package feed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"kvnet/agent/statedir"
	"kvnet/agentapi"
)

const settingsFile = "settings.json"

// ReadSettings returns the settings that an agent has stored, or nil.
func ReadSettings(dir statedir.Dir) (settings *agentapi.Settings, err error) {
	if err := dir.ReadJSON(settingsFile, &settings); err != nil {
		return nil, err
	}
	return settings, nil
}

// fetched is a server's encoding of the settings. The zero value is none.
type fetched struct {
	etag string
	body []byte
}

// fetchSettings waits for settings that differ from the last ones, and returns the current
// ones. After an error it returns none, so that the next request is answered at once.
func (e *Enrolment) fetchSettings(ctx context.Context, last fetched, wait time.Duration) (fetched, error) {
	if last.etag == "" {
		wait = max(wait, requestTimeout) // the answer is immediate, and must not be cut off
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	began := time.Now()
	header := http.Header{"If-None-Match": {last.etag}, agentapi.DifferenceHeader: {agentapi.DifferenceFormat}}
	resp, err := e.client.Do(ctx, Request{Method: http.MethodGet, Path: agentapi.SettingsPath, header: header, repeated: true})
	if last.etag != "" && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return last, nil // time to renew
	}
	if err == nil && resp.header.Get(agentapi.DifferenceHeader) != "" {
		resp.Body, err = agentapi.ApplyDifference(last.body, resp.Body)
	}
	if err != nil {
		return fetched{}, err
	}
	if resp.Status == http.StatusNotModified {
		e.asOf.Store(&began)
		return last, nil
	}
	var settings agentapi.Settings
	if err := json.Unmarshal(resp.Body, &settings); err != nil {
		return fetched{}, fmt.Errorf("the server's response: %w", err)
	}
	if old := e.settings.Load(); old != nil {
		if settings.Provisional {
			keepProtections(&settings, old)
			keepResponding(&settings.Respond, old.Respond)
			keepUplinks(&settings, old)
		}
		settings.Encryption = keepEncryption(settings.Encryption, old.Encryption, settings.Provisional)
	}
	e.settings.Store(&settings)
	e.asOf.Store(&began)
	e.changed()
	return fetched{resp.header.Get("ETag"), resp.Body}, nil
}

// keepResponding adds the former bridges, whose rules still have their records.
func keepResponding(r *agentapi.Respond, former agentapi.Respond) {
	r.VMBridges = union(r.VMBridges, former.VMBridges, cmp.Compare)
	r.RouterBridges = union(r.RouterBridges, former.RouterBridges, cmp.Compare)
}

// keepProtections adds the former tunnel filter and conntrack limits to settings, because the switches still forward by the former rules.
func keepProtections(s, former *agentapi.Settings) {
	s.NodeAddresses = union(s.NodeAddresses, former.NodeAddresses, netip.Addr.Compare)
	s.TunnelTCPPorts = union(s.TunnelTCPPorts, former.TunnelTCPPorts, cmp.Compare)
	s.Zones = union(s.Zones, former.Zones, cmp.Compare)
	if former.Namespaces != nil { // a rebuilt store numbers the zones differently
		s.Namespaces = former.Namespaces
	}
	// A new store names the standard ports until it has chosen some, and those may be the pod network's.
	// On a node, the filter also has the ports of the switch.
	if !s.ManagementIP.IsValid() {
		s.TunnelUDPPorts = former.TunnelUDPPorts
	}
}

// keepUplinks adds the former uplinks to settings. A partly rebuilt store may have the node without them, and their veth
// pairs still carry traffic.
func keepUplinks(s, former *agentapi.Settings) {
	s.Uplinks = union(s.Uplinks, former.Uplinks, cmp.Compare)
	s.UplinkIPv6 = s.UplinkIPv6 || former.UplinkIPv6
	if former.Egress != nil {
		s.Egress = former.Egress
		s.EgressRouters = former.EgressRouters
	}
}

func union[T comparable](a, b []T, compare func(T, T) int) []T {
	all := slices.Concat(a, b)
	slices.SortFunc(all, compare)
	return slices.Compact(all)
}
