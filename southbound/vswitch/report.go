package vswitch

import (
	"strconv"
	"strings"
	"time"

	"kvnet/model"
	"kvnet/model/uplinks"
	"kvnet/southbound/externalids"
)

// Bounds of what is read of an agent's report. A host may write anything there.
const (
	maxReportEntries = 16
	maxReportText    = 500
)

// agent reads what the host's agent has written into the root row. An entry that is malformed is left out.
func (v *view) agent() model.AgentReport {
	key := func(name string) string {
		text, _ := v.root.Key("external_ids", name)
		return text
	}
	r := model.AgentReport{
		Version: clip(key(externalids.Agent)), DataInterface: clip(key(externalids.AgentDataInterface)),
		NoKernelDatapath: key(externalids.AgentKernelDatapath) == "false", Problems: entries(key(externalids.AgentProblems), "\n"),
		AllowTunnels: clip(key(externalids.AgentAllowTunnels)), SwitchVersion: clip(key(externalids.AgentSwitchVersion)),
	}
	r.EgressCleaned, _ = strconv.ParseInt(key(externalids.AgentEgressCleaned), 10, 64)
	r.Encryption = encryptionReport(key)
	r.CertificateExpiry, _ = time.Parse(time.RFC3339, key(externalids.AgentCertExpiry))
	r.ConntrackPercent, _ = strconv.Atoi(key(externalids.AgentConntrack))
	if port, err := strconv.ParseUint(key(externalids.AgentCapturePort), 10, 16); err == nil {
		r.CapturePort = uint16(port)
		r.AllowCapture = clip(key(externalids.AgentAllowCapture))
	}
	for _, entry := range entries(key(externalids.AgentUDPPorts), ",") {
		text, device, _ := strings.Cut(entry, "=")
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			r.TunnelDevices = append(r.TunnelDevices, model.TunnelDevice{Name: device, UDPPort: uint16(port)})
		}
	}
	for _, entry := range entries(key(externalids.AgentMTU), ",") {
		name, text, _ := strings.Cut(entry, "=")
		if mtu, err := strconv.Atoi(text); err == nil {
			r.MTUs = append(r.MTUs, model.InterfaceMTU{Name: name, MTU: mtu})
		}
	}
	for name, uplink := range uplinks.Decode(key(externalids.AgentUplinks)) {
		if len(uplink.ActiveNICs) > 0 {
			if r.ActiveNICs == nil {
				r.ActiveNICs = map[string]string{}
			}
			r.ActiveNICs[name] = clip(strings.Join(uplink.ActiveNICs, " "))
		}
		if len(uplink.BlockedPorts) > 0 {
			if r.BlockedPorts == nil {
				r.BlockedPorts = map[string]string{}
			}
			r.BlockedPorts[name] = clip(strings.Join(uplink.BlockedPorts, ", "))
		}
		if len(uplink.VLANs) == 0 {
			continue
		}
		if r.UplinkVLANs == nil {
			r.UplinkVLANs = map[string]uplinks.VLANs{}
			r.UplinkFilters = map[string]uplinks.VLANFilter{}
		}
		r.UplinkVLANs[name] = uplink.VLANs
		uplink.Filter.NICs = entries(strings.Join(uplink.Filter.NICs, " "), " ")
		r.UplinkFilters[name] = uplink.Filter
	}
	return r
}

func (v *view) egressFault() model.EgressFault {
	text, _ := v.root.Key("external_ids", externalids.AgentEgressFault)
	cause, remedy, _ := strings.Cut(text, "\n")
	return model.EgressFault{Cause: clip(cause), Remedy: clip(remedy)}
}

func entries(list, separator string) (out []string) {
	for entry := range strings.SplitSeq(list, separator) {
		if entry != "" && len(out) < maxReportEntries {
			out = append(out, clip(entry))
		}
	}
	return out
}

func clip(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxReportText)], "") }
