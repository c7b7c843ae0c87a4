package kubernetes

import (
	"encoding/json"
	"fmt"

	"kvnet/model"
)

// cniConfig is what is read of the configuration of ovs-cni.
type cniConfig struct {
	Type    string          `json:"type"`
	Bridge  string          `json:"bridge"`
	VLAN    *int            `json:"vlan"`
	IPAM    json.RawMessage `json:"ipam"`
	Plugins []cniConfig     `json:"plugins"`
}

// misfits says what in spec.config of a NetworkAttachmentDefinition doesn't fit its network.
// Multus and ovs-cni go by it, and whoever writes it has to name the right bridge.
func misfits(raw []byte, w wanted) (out []string) {
	var o struct {
		Spec struct {
			Config string `json:"config"`
		} `json:"spec"`
	}
	if json.Unmarshal(raw, &o) != nil || o.Spec.Config == "" {
		return nil
	}
	var c cniConfig
	if err := json.Unmarshal([]byte(o.Spec.Config), &c); err != nil {
		return []string{"spec.config is not the JSON that is expected: " + err.Error()}
	}
	for _, p := range c.Plugins {
		if p.Type == "ovs" {
			c = p
		}
	}
	if c.Type != "ovs" {
		return nil
	}
	n, vlan := w.Apply(nil).(*model.Network), 0
	if segment, ok := n.Segment(); ok && n.Type == model.NetworkVLAN {
		vlan = int(segment)
	}
	switch {
	case !n.AttachesTo(c.Bridge):
		bridges := n.Bridge()
		if n.HasDedicatedBridge() {
			bridges += " or " + model.BridgeIntegration
		}
		out = append(out, fmt.Sprintf("spec.config names the bridge %q, and VMs of the network belong to %s", c.Bridge, bridges))
	case c.Bridge != model.BridgeIntegration && !n.HasDedicatedBridge():
		out = append(out, fmt.Sprintf("spec.config names the bridge %q, which is not created because dedicatedBridge is false: use %s", c.Bridge, model.BridgeIntegration))
	}
	switch {
	case c.VLAN == nil:
		out = append(out, fmt.Sprintf("spec.config has no vlan: VMs reach all VLANs of the bridge; it has to be %d", vlan))
	case *c.VLAN != 0 && n.Type.IsTunnel() && c.Bridge == model.BridgeIntegration:
		out = append(out, fmt.Sprintf("spec.config has vlan %d, but VMs of a %s network get no traffic on %s with a VLAN tag: it has to be 0", *c.VLAN, n.Type, c.Bridge))
	case *c.VLAN != vlan:
		out = append(out, fmt.Sprintf("spec.config has vlan %d, and the network has %d", *c.VLAN, vlan))
	}
	if len(c.IPAM) > 0 && string(c.IPAM) != "{}" && string(c.IPAM) != "null" {
		out = append(out, "spec.config has ipam: KubeVirt then answers DHCP itself")
	}
	return out
}
