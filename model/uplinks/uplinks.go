// Package uplinks holds what the agent and the leader must agree on about a host's uplinks: the
// agent's report, and the names of the links to a bridge of the host.
package uplinks

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
)

// Kind says what the interface of a phyIntfs entry is.
type Kind string

// The kinds of uplinks.
const (
	Missing Kind = "missing"
	// Device is a NIC, a bond or the like. It becomes a port of the physical bridge.
	Device      Kind = "device"
	LinuxBridge Kind = "linux-bridge"
	OVSBridge   Kind = "ovs-bridge"
)

// Report is what the agent says of one uplink.
type Report struct {
	Kind Kind `json:"kind"`
	// NoCarrier says that a Linux bridge forwards on none of its NICs, or not on kvnet's port. OVSDB has the carrier of the other kinds.
	NoCarrier bool `json:"noCarrier,omitempty"`
	// BlockedPorts are those where the bridge's spanning tree is the cause of that, sorted.
	BlockedPorts []string `json:"blockedPorts,omitempty"`
	// ActiveNICs are those inside a bond or a Linux bridge that carry its frames now, sorted.
	ActiveNICs []string `json:"activeNics,omitempty"`
	// Shared says that the host has an address on a device, or on one of its VLANs.
	Shared bool `json:"shared,omitempty"`
	// VLANs are the tagged ones of kvnet's port, if a Linux bridge filters them.
	VLANs VLANs `json:"vlans,omitempty"`
	// Filter says what else decides which VLANs pass such a bridge.
	Filter VLANFilter `json:"filter,omitzero"`
	// Refusal says why the uplink must not be attached, and what to do.
	Refusal string `json:"refusal,omitempty"`
}

// Reports are by the name of the interface.
type Reports map[string]Report

// maxEncoded bounds what is parsed, because a host may write anything into its database.
const maxEncoded = 1 << 18

// Encode returns the reports as the value of a key in OVSDB.
func (r Reports) Encode() string {
	text, _ := json.Marshal(r) // holds only strings, numbers and booleans
	return string(text)
}

// Decode reverses Encode. Malformed text reports nothing.
func Decode(text string) (r Reports) {
	if len(text) > maxEncoded || json.Unmarshal([]byte(text), &r) != nil {
		return nil
	}
	return r
}

// Link joins a physical bridge to a bridge of the host.
type Link struct {
	// Inner is the port of the physical bridge, Outer that of the host's bridge.
	Inner, Outer string
}

const vethPrefix = "kvv"

// Veth returns the names of the veth pair to a Linux bridge.
func Veth(bridge string) Link { return link(vethPrefix, bridge) }

// Patch returns the names of the patch ports to an Open vSwitch bridge.
func Patch(bridge string) Link { return link("kvp", bridge) }

// IsVeth reports whether a name has the form of those that Veth returns.
func IsVeth(name string) bool {
	return strings.HasPrefix(name, vethPrefix+"0-") || strings.HasPrefix(name, vethPrefix+"1-")
}

func link(prefix, bridge string) Link {
	const room = 10 // of the 15 characters of an interface's name
	if len(bridge) > room {
		bridge = fmt.Sprintf("%x", sha256.Sum256([]byte(bridge)))[:room]
	}
	return Link{Inner: prefix + "0-" + bridge, Outer: prefix + "1-" + bridge}
}
