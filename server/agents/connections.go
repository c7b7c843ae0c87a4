package agents

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"kvnet/agentapi"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/model/state"
)

const (
	maxConnectionsBody = 2 << 20
	maxConnectionNames = 1024
)

func (s *Service) serveConnections(w http.ResponseWriter, r *http.Request) {
	id, refusal := s.verifyReporter(r)
	if refusal != nil {
		refusal.write(w)
		return
	}
	// These are agentapi.PortConnections. The decoder skips what exceeds an array, so a body cannot grow in memory.
	var report [agentapi.MaxReportedPorts]json.RawMessage
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxConnectionsBody)).Decode(&report); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	logged := s.names.LogOn(id.Node)
	for _, raw := range report {
		if raw == nil {
			break
		}
		var p struct {
			connlog.PortID
			Connections [connlog.MaxRecent]connlog.Connection `json:"connections"`
		}
		if err := json.Unmarshal(raw, &p); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if logged.Has(p.PortID) {
			s.c.Connections.Add(p.PortID, plausible(p.Connections[:], time.Now())...)
		}
	}
}

var protocolName = regexp.MustCompile(`^[a-z0-9]{1,8}$`)

// plausible leaves out what no agent sends, because the rest ends up in statuses and on terminals.
func plausible(connections []connlog.Connection, now time.Time) (out []connlog.Connection) {
	for _, c := range connections {
		names := c.PeerName + c.Group + c.Policy + c.Selector
		switch {
		case c.Verdict != connlog.Deny && c.Verdict != connlog.Audit:
		case c.Direction != connlog.Ingress && c.Direction != connlog.Egress:
		case !protocolName.MatchString(c.Protocol) || !c.Peer.IsValid() || c.Peer.Zone() != "" || c.Time.Unix() < 0:
		case slices.ContainsFunc(c.Peers.Prefixes(), func(p netip.Prefix) bool { return p != p.Masked() || p.Addr().Is4() != c.Peer.Is4() }):
		case len(names) > maxConnectionNames || strings.ContainsFunc(names, unicode.IsControl):
		default:
			if c.Time.After(now) { // it would displace what the VM's next node reports
				c.Time = now
			}
			c.Time = c.Time.UTC()
			out = append(out, c)
		}
	}
	return out
}

// forgetConnections drops the connections of deleted ports.
func (s *Service) forgetConnections(snap state.Snapshot, changes []model.Change) {
	if !slices.ContainsFunc(changes, func(c model.Change) bool { return c.Kind == model.KindPort && c.Old != nil }) {
		return
	}
	s.c.Connections.Keep(func(id connlog.PortID) bool {
		p := snap.Get(model.KindPort, id.MAC)
		return p != nil && p.Revisions().Created == id.Created
	})
}
