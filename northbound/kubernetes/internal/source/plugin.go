package source

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/warning"
)

// The CNI plugins that attach to kvnet's bridges.
const (
	pluginOVS   = "ovs"
	PluginKvnet = "kvnet"
)

// defaultPodMTU is the MTU of a pod's interface if the configuration has none.
const defaultPodMTU = 1500

// Plugin is what is read of the configuration of ovs-cni or of kvnet's plugin.
type Plugin struct {
	Type           string            `json:"type"`
	Bridge         string            `json:"bridge"`
	VLAN           *int              `json:"vlan"`
	Trunk          []json.RawMessage `json:"trunk"`
	MTU            int32             `json:"mtu"`
	IPAM           json.RawMessage   `json:"ipam"`
	Plugins        []Plugin          `json:"plugins"`
	ClusterIngress bool              `json:"clusterIngress"`
	// Text is spec.config as it is written.
	Text string
}

// readPlugin reads spec.config of a NetworkAttachmentDefinition. Of a list of plugins it returns the one
// that attaches to a bridge of Open vSwitch.
func readPlugin(raw []byte) (c Plugin, err error) {
	var o struct {
		Spec struct {
			Config string `json:"config"`
		} `json:"spec"`
	}
	if err = json.Unmarshal(raw, &o); err == nil && o.Spec.Config != "" {
		err = json.Unmarshal([]byte(o.Spec.Config), &c)
	}
	if err != nil {
		return Plugin{Text: o.Spec.Config}, fmt.Errorf("spec.config is not the JSON that is expected: %w", err)
	}
	for _, p := range c.Plugins {
		if p.Type == pluginOVS || p.Type == PluginKvnet {
			c = p
		}
	}
	c.Text = o.Spec.Config
	return c, nil
}

// usesKvnetBridge reports whether the plugin attaches pods to br-int or to a network's own bridge.
func (c Plugin) usesKvnetBridge() bool {
	return c.Type == PluginKvnet || c.Type == pluginOVS && strings.HasPrefix(c.Bridge, model.BridgeIntegration)
}

// mismatches says what in the configuration doesn't fit its network.
func (c Plugin) mismatches(n *model.Network) (out warning.List) {
	switch c.Type {
	case pluginOVS:
		out = c.ovsMismatches(n)
	case PluginKvnet:
		if c.Bridge != "" || c.VLAN != nil || c.Trunk != nil {
			out.Add(diagnosis.PluginMismatch, "spec.config has bridge, vlan or trunk, which the plugin kvnet refuses")
		}
	default:
		return nil
	}
	if n.ClusterIngress && (c.Type != PluginKvnet || !c.ClusterIngress) {
		out.Add(diagnosis.PluginMismatch, `the network's clusterIngress has no effect: spec.config needs the plugin kvnet with "clusterIngress": true`)
	} else if c.ClusterIngress && !n.ClusterIngress {
		out.Add(diagnosis.PluginMismatch, "clusterIngress in spec.config has no effect: the network needs that field too")
	}
	// KubeVirt sizes the VM's tap device by the pod's interface.
	if mtu := cmp.Or(c.MTU, defaultPodMTU); mtu < n.MTU {
		out.Add(diagnosis.PluginMismatch, "spec.config gives pods the mtu %d, so larger packets are lost: set mtu to %d, which DHCP announces", mtu, n.MTU)
	} else if c.MTU > n.MTU && c.Type == PluginKvnet {
		out.Add(diagnosis.PluginMismatch, "spec.config has mtu %d, and the network has %d", c.MTU, n.MTU)
	}
	if len(c.IPAM) > 0 && string(c.IPAM) != "{}" && string(c.IPAM) != "null" {
		out.Add(diagnosis.PluginMismatch, "spec.config has ipam: KubeVirt then answers DHCP itself")
	}
	return out
}

// ovsMismatches checks the bridge and the VLAN, which ovs-cni takes from whoever writes the configuration.
func (c Plugin) ovsMismatches(n *model.Network) (out warning.List) {
	vlan := 0
	if segment, ok := n.Segment(); ok && n.Type == model.NetworkVLAN {
		vlan = int(segment)
	}
	switch {
	case !n.AttachesTo(c.Bridge):
		bridges := n.Bridge()
		if n.HasDedicatedBridge() {
			bridges += " or " + model.BridgeIntegration
		}
		out.Add(diagnosis.PluginMismatch, "spec.config names the bridge %q, and VMs of the network belong to %s", c.Bridge, bridges)
	case c.Bridge != model.BridgeIntegration && !n.HasDedicatedBridge():
		out.Add(diagnosis.PluginMismatch, "spec.config names the bridge %q, which is not created because dedicatedBridge is false: use %s", c.Bridge, model.BridgeIntegration)
	}
	switch {
	case len(c.Trunk) > 0:
		out.Add(diagnosis.PluginMismatch, "spec.config has trunk, so ovs-cni ignores vlan and VMs get a trunk port: remove it and set vlan to %d", vlan)
	case c.VLAN == nil:
		out.Add(diagnosis.PluginMismatch, "spec.config has no vlan: VMs reach all VLANs of the bridge; it has to be %d", vlan)
	case *c.VLAN != 0 && n.Type.IsTunnel() && c.Bridge == model.BridgeIntegration:
		out.Add(diagnosis.PluginMismatch, "spec.config has vlan %d, but VMs of a %s network get no traffic on %s with a VLAN tag: it has to be 0", *c.VLAN, n.Type, c.Bridge)
	case *c.VLAN != vlan:
		out.Add(diagnosis.PluginMismatch, "spec.config has vlan %d, and the network has %d", *c.VLAN, vlan)
	}
	return out
}
