package server

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/northbound/api"
)

// CheckSettings warns of the settings that are accepted, but do not do what they seem to.
func (c *Config) CheckSettings() []api.Finding {
	return slices.Concat(c.CheckNodeRoles(), c.checkReplacedUplinks(), c.checkBridgeSettings())
}

func (c *Config) settingWarning(found, cure string) api.Finding {
	return api.Finding{Severity: api.SeverityWarning, Check: "settings", Subject: "server " + c.Name, Found: found, Cure: cure}
}

// datapathNames are Open vSwitch's names for what people call the datapaths.
var datapathNames = map[string]string{"kernel": "system", "userspace": "netdev", "dpdk": "netdev"}

func (c *Config) checkBridgeSettings() (out []api.Finding) {
	if c.DatapathType != "" && c.DatapathType != "system" && !c.ManageBridges {
		out = append(out, c.settingWarning("--datapath-type has no effect with --manage-bridges=false", "remove it, and give the type to the bridges that you create"))
	} else if name := datapathNames[c.DatapathType]; name != "" {
		out = append(out, c.settingWarning(fmt.Sprintf("--datapath-type %s is not a datapath type of Open vSwitch", c.DatapathType), "write "+name))
	}
	// With managed bridges, each node that is affected says so.
	if c.OpenFlowLocalOnly && !c.ManageBridges && c.OpenFlowTLSListen == "" && c.Agents.Listen == "" {
		out = append(out, c.settingWarning("OpenFlow listens only on loopback, so the switches of other hosts cannot connect", "set --plaintext=true or --openflow-listen"))
	}
	if _, err := netip.ParseAddr(strings.Trim(c.OpenFlowAdvertise, "[]")); err != nil && strings.ContainsAny(c.OpenFlowAdvertise, ":/, ") {
		out = append(out, c.settingWarning(fmt.Sprintf("--openflow-advertise %q is neither a host name nor an address, so switches cannot connect", c.OpenFlowAdvertise),
			"write one host, without a protocol, a port or a prefix length"))
	}
	return out
}
