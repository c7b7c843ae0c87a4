package agents

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// batchDelay combines a burst of changes into one update of all agents.
const batchDelay = 250 * time.Millisecond

const sttPort = 7471

// sharedSettings are the settings that all nodes have in common.
type sharedSettings struct {
	agentapi.Settings
	// replaced is closed when the settings of any node may have changed.
	replaced chan struct{}
}

// watchState keeps the shared settings and the zones of nodes up to date until ctx ends.
func (s *Service) watchState(ctx context.Context) {
	sub, snap := s.c.DB.Subscribe()
	defer sub.Close()
	var changes []model.Change
	provisional := true
	for {
		if provisional && hasOwnSwitch(snap) && s.c.CheckCorrected(ctx) == nil {
			provisional = false
			var corrections []model.Change
			snap, corrections = sub.Take()
			changes = append(changes, corrections...)
		}
		if snap.Complete() {
			s.zones.update(snap.View, changes) // first: agents get no answer before there are shared settings
			s.respond.update(snap.View, changes)
			s.forgetConnections(snap, changes)
		}
		if old := s.shared.Load(); snap.Complete() && (old == nil || old.Provisional != provisional || slices.ContainsFunc(changes, affectsSettings)) {
			settings := s.sharedOf(snap)
			settings.Provisional = provisional
			s.shared.Store(&sharedSettings{settings, make(chan struct{})})
			if old != nil {
				close(old.replaced)
			}
		}
		if !pause.For(ctx, batchDelay) {
			return
		}
		if s.shared.Load() == nil || provisional && hasOwnSwitch(snap) {
			snap, changes = sub.Take() // an empty store completes without a change, and so does a correction
			continue
		}
		var err error
		if snap, changes, err = sub.Next(ctx); err != nil {
			return
		}
	}
}

func hasOwnSwitch(snap state.Snapshot) bool {
	for sw := range snap.Switches() {
		if sw.Connected && !sw.Foreign {
			return true
		}
	}
	return false
}

func affectsSettings(c model.Change) bool {
	switch c.Kind {
	case model.KindNetwork:
		return slices.ContainsFunc(model.Versions[*model.Network](c), func(n *model.Network) bool {
			return n.Type == model.NetworkSTT || usesUplinkIPv6(n) || n.IsNodeEgress()
		})
	case model.KindNodeStatus:
		return decide.ChangesEncryptionPeers(c)
	case model.KindNode, model.KindPolicy:
		return true
	default:
		return false
	}
}

func usesUplinkIPv6(n *model.Network) bool { return !n.Type.IsTunnel() && n.CIDR6.IsValid() }

func (s *Service) sharedOf(snap state.Snapshot) agentapi.Settings {
	var addresses, endpoints []netip.Addr
	for n := range snap.Nodes() {
		if n.HasRole() && n.DataIP.Is4() {
			endpoints = append(endpoints, n.DataIP)
		}
		for _, a := range []netip.Addr{n.ManagementIP, n.DataIP} {
			if a.IsValid() {
				addresses = append(addresses, a.Unmap())
			}
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	settings := s.c.Settings
	settings.NodeAddresses = slices.Compact(addresses)
	settings.DataAddresses = slices.SortedFunc(slices.Values(endpoints), netip.Addr.Compare)
	ports := s.c.TunnelPorts.OrStored(snap.Policy())
	settings.TunnelUDPPorts = []uint16{ports.Of("vxlan"), ports.Of("geneve")}
	settings.Encryption = encryptionOf(snap, settings.Encryption)
	var egress *model.Network // a host has one bridge, so the oldest counts
	for n := range snap.Networks() {
		if n.IsNodeEgress() && (egress == nil || model.Older(n, egress)) {
			egress = n
		}
		settings.UplinkIPv6 = settings.UplinkIPv6 || usesUplinkIPv6(n)
		// Masquerading may choose STT's port for an ordinary connection, so it is filtered only when in use.
		if n.Type == model.NetworkSTT {
			settings.TunnelTCPPorts = []uint16{sttPort}
		}
	}
	if egress != nil && egress.GatewayIP.Is4() && egress.Prefix().Contains(egress.GatewayIP) {
		settings.Egress = egressOf(egress, settings.NodeAddresses)
		settings.Egress.Helpers = snap.Policy().UsesHelpers()
	}
	return settings
}

func egressOf(n *model.Network, nodes []netip.Addr) *agentapi.Egress {
	e := &agentapi.Egress{
		Address:    netip.PrefixFrom(n.GatewayIP, n.Prefix().Bits()),
		Blocked:    slices.DeleteFunc(n.Blocked(nodes), func(p netip.Prefix) bool { return !p.Addr().Is4() }),
		DNSServers: slices.DeleteFunc(slices.Clone(n.DNSes), netip.Addr.Is6),
	}
	for _, p := range n.AllowedPrefixes {
		if p.Addr().Is4() && p.IsSingleIP() {
			e.Allowed = append(e.Allowed, p.Addr())
		}
	}
	return e
}

func (s *Service) serveSettings(w http.ResponseWriter, r *http.Request) {
	id, refusal := s.verifyClient(r)
	if refusal == nil {
		refusal = s.checkCurrent(r.Context())
	}
	if refusal != nil {
		refusal.write(w)
		return
	}
	timeout := time.After(agentapi.MaxWait)
	for {
		shared, snap := s.shared.Load(), s.c.DB.Snapshot()
		if refusal := checkNodeObject(snap, id); refusal != nil {
			refusal.write(w)
			return
		}
		settings, zones := withNode(shared.Settings, snap.Node(id.Node)), s.zones.of(id.Node)
		respond := s.respond.of(id.Node)
		settings.Respond = respond.value
		settings.Zones = zones.value.zones
		settings.Namespaces = zones.value.namespaces
		if settings.Egress != nil {
			settings.EgressRouters = zones.value.egressRouters
		}
		body, err := json.Marshal(settings)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		if etag := fmt.Sprintf(`"%x"`, sha256.Sum256(body)); etag != r.Header.Get("If-None-Match") {
			w.Header().Set("ETag", etag)
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(body) // the agent retries
			return
		}
		select {
		case <-shared.replaced:
			continue
		case <-respond.replaced:
			continue
		case <-zones.replaced:
			continue
		case <-timeout:
		case <-r.Context().Done():
		}
		w.WriteHeader(http.StatusNotModified)
		return
	}
}

// withNode adds the settings of one node, which may be nil.
func withNode(settings agentapi.Settings, n *model.Node) agentapi.Settings {
	if n != nil {
		settings.ManagementIP, settings.DataIP = n.ManagementIP, n.DataIP
		for _, p := range n.PhysIntfs {
			settings.Uplinks = append(settings.Uplinks, p.Intf)
		}
	}
	if n == nil || !n.HasNodeEgress() {
		settings.Egress = nil
	}
	return settings
}
