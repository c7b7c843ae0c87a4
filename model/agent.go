package model

import (
	"fmt"
	"time"

	"kvnet/model/uplinks"
)

// AgentReport is what only the agent on a host knows. It is zero for a host without one.
type AgentReport struct {
	Version string
	// Problems are sentences for people.
	Problems          []string
	CertificateExpiry time.Time
	// NoKernelDatapath says that the kernel cannot load the module openvswitch.
	NoKernelDatapath bool
	// TunnelDevices are those that do not belong to Open vSwitch.
	TunnelDevices []TunnelDevice
	// MTUs are those of the uplinks and of DataInterface, which has the node's dataIp.
	MTUs          []InterfaceMTU
	DataInterface string
	// UplinkVLANs has the tagged VLANs that reach kvnet, for each uplink that filters VLANs and passes any.
	UplinkVLANs map[string]uplinks.VLANs
	// UplinkFilters has more about the same uplinks.
	UplinkFilters map[string]uplinks.VLANFilter
	// ActiveNICs names those that carry the frames, for each uplink that is a bond or a Linux bridge.
	ActiveNICs map[string]string
	// BlockedPorts names those on which spanning tree does not forward, for each uplink that is down for this reason.
	BlockedPorts map[string]string
	// ConntrackPercent says how full the fullest conntrack table is.
	ConntrackPercent int
	// AllowTunnels has the commands that open the host's firewall for tunnels, if it has one.
	AllowTunnels string
	// SwitchVersion is that of the `kvnet switch` that runs Open vSwitch, if one does.
	SwitchVersion string
	// CapturePort is where the agent takes requests for packet captures; 0: they are off.
	CapturePort uint16
	// AllowCapture has the commands that open that port in the host's firewall, if it has one.
	AllowCapture string
	// EgressCleaned is the revision of the last hold-down for whose egress address the agent has deleted the conntrack entries.
	EgressCleaned int64
	// Encryption is zero unless the agent takes part in encrypting tunnels.
	Encryption EncryptionReport
}

// TunnelDevice is a VXLAN or Geneve device of the kernel.
type TunnelDevice struct {
	Name    string
	UDPPort uint16
}

// Conflict is the sentence for a device that has the port of one of kvnet's tunnels.
func (d TunnelDevice) Conflict() string {
	return fmt.Sprintf("UDP port %d is taken by the host's device %s", d.UDPPort, d.Name)
}

// InterfaceMTU is the MTU of a host's interface.
type InterfaceMTU struct {
	Name string
	MTU  int
}

// MTU returns the MTU of an interface, or 0 if the report does not have it.
func (r *AgentReport) MTU(name string) int {
	for _, i := range r.MTUs {
		if i.Name == name {
			return i.MTU
		}
	}
	return 0
}
