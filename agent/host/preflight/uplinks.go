package preflight

import (
	"strings"

	"kvnet/agent/host/uplink"
	"kvnet/model/uplinks"
	"kvnet/southbound/externalids"
)

// uplinks returns a result for each fault of an uplink, or one if it has none.
func (h Host) uplinks() (results Results) {
	if len(h.Settings.Uplinks) == 0 {
		return nil
	}
	all, err := uplink.Inspect(h.Settings.Uplinks, h.Switch.Names)
	if err != nil {
		return Results{{CheckUplinks, Unknown, err.Error(), ""}}
	}
	for _, u := range all {
		for _, f := range u.Findings {
			if !f.Refused || !h.ForReport {
				results = append(results, Result{CheckUplinks, failedIf(!f.OnlyIPv6 || h.Settings.UplinkIPv6), f.Cause, f.Remedy})
			}
		}
		switch port := h.Switch.find("Port", u.Name); {
		case len(u.Findings) > 0:
		case u.Kind == uplinks.Device && port != nil && !port.HasExternalID(externalids.Cluster):
			results = append(results, Result{CheckUplinks, Warning, u.Name + " is a port of an Open vSwitch bridge, and kvnet will not move it",
				"name that bridge as the uplink, unless it is the physical network's br-NAME"})
		case len(u.BlockedPorts) > 0:
			results = append(results, Result{CheckUplinks, Warning, "the spanning tree of " + u.Name + " does not forward on " + strings.Join(u.BlockedPorts, ", "),
				"a new port waits 30 s by default; if the bridge cannot form a loop, turn its spanning tree off"})
		case u.Carrier || u.Kind == uplinks.OVSBridge:
			results = append(results, Result{CheckUplinks, OK, u.Name + " can be used", ""})
		default:
			results = append(results, Result{CheckUplinks, Warning, u.Name + " is down or has no carrier", "check its cable; the agent sets it up"})
		}
	}
	return results
}

// egress returns what the running agent's probe has found.
func (s *Switch) egress() Results {
	if s.Root == nil {
		return nil
	}
	fault, found := s.Root.Key("external_ids", externalids.AgentEgressFault)
	if !found {
		return nil
	}
	cause, remedy, _ := strings.Cut(fault, "\n")
	return Results{{CheckEgress, Failed, cause, remedy}}
}
