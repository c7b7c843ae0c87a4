package vswitch

import (
	"fmt"

	"kvnet/model"
	"kvnet/southbound/bridges"
)

// foreignOwner returns an error if another network controller has the host's br-int, or is about to create
// it. Another name would not help: that controller also uses the conntrack zones that kvnet flushes.
func (v *view) foreignOwner(m marker, integration bridges.Bridge) error {
	row := v.bridges[integration.Name]
	if integration.Name != model.BridgeIntegration || row != nil && (m.marked(row) || datapathID(row) == integration.DPID) {
		return nil
	}
	const refusal = "the host's Open vSwitch belongs to %s, which kvnet cannot share it with, so the host is left alone"
	_, ovn := v.root.Key("external_ids", "ovn-remote")
	switch {
	case ovn:
		return fmt.Errorf(refusal, "OVN (external_ids:ovn-remote is set, as by ovn-kubernetes and kube-ovn)")
	case v.interfaces["antrea-gw0"] != nil:
		return fmt.Errorf(refusal, "Antrea (it has the port antrea-gw0)")
	case row != nil:
		return fmt.Errorf("br-int was not made by kvnet and has the datapath id %s instead of %s, so the host is left alone: "+
			"if the bridge is meant for kvnet, make that id the node's integrationBridge", datapathID(row), integration.DPID)
	}
	return nil
}
