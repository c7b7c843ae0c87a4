package model

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
)

// The limits of a plain network.
const (
	// MaxPlainPorts is how many of its ports work. The oldest do.
	MaxPlainPorts = 256
	// MaxLearnedMACs is how many of its MACs each bridge learns. A MAC counts once for each VLAN.
	MaxLearnedMACs = 2048
	// MaxFloodRate is how many frames a second each of its ports may flood. Control frames, such as ARP, count apart.
	MaxFloodRate = 5000
)

// VLANTagLength is how many bytes a VLAN tag adds to a frame.
const VLANTagLength = 4

// PlainNetwork returns a plain VXLAN network without a segment id. Clients expect addresses in
// every network, so it has some that no host can use.
func PlainNetwork(id string, mtu int32) *Network {
	none := netip.IPv4Unspecified()
	return &Network{
		ID: id, Name: id, Type: NetworkVXLAN, MTU: mtu, Plain: true, Strict: true,
		CIDR: "0.0.0.0/32", GatewayIP: none, IPPool: IPPool{Start: none, End: none}, DHCP: new(false), DedicatedBridge: new(false),
	}
}

// IsPlain reports whether the network, which may be nil, is plain.
func (n *Network) IsPlain() bool { return n != nil && n.Plain }

// TaggedMTU returns the MTU that tunnels must carry for the network. That of a plain network includes a VLAN tag.
func (n *Network) TaggedMTU() int32 {
	if n.Plain {
		return n.MTU + VLANTagLength
	}
	return n.MTU
}

// validatePlain compares the network with PlainNetwork by reflection, so that a new field is refused from the start.
func (n *Network) validatePlain(f *Faults) {
	if !n.Type.IsTunnel() {
		f.Add("plain needs a tunnel network, but type is %s: use VXLAN", n.Type)
		return
	}
	n.validateSegment(f)
	fixed := reflect.ValueOf(PlainNetwork(n.ID, n.MTU)).Elem()
	var refused []string
	for field, value := range reflect.ValueOf(n).Elem().Fields() {
		switch field.Name {
		case "Meta", "Written", "Name", "Type", "SegmentID", "Bandwidth", "Strict":
			continue
		}
		isEmptyList := value.Kind() == reflect.Slice && value.Len() == 0
		if !isEmptyList && !reflect.DeepEqual(value.Interface(), fixed.FieldByIndex(field.Index).Interface()) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			refused = append(refused, name)
		}
	}
	if len(refused) > 0 {
		f.Add("plain excludes %s, because a plain network is only an Ethernet switch", strings.Join(refused, ", "))
	}
}

// ErrPlainChanged refuses a write that would turn the protections of a network's ports off or on.
var ErrPlainChanged = errors.New("plain cannot be changed: delete the network, or create another one")

// CheckPlain returns ErrPlainChanged for such a write. stored is the version that next replaces. Either may be nil.
func CheckPlain(stored, next Object) error {
	before, _ := stored.(*Network)
	after, _ := next.(*Network)
	if before != nil && after != nil && before.Plain != after.Plain {
		return ErrPlainChanged
	}
	return nil
}
