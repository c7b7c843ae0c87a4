package inventory

import (
	"net"
	"net/netip"
	"reflect"

	"kvnet/model"
	"kvnet/model/state"
)

// address is the text of a query as a value. At most one of its fields is set.
type address struct {
	ip     netip.Addr
	prefix netip.Prefix
	mac    model.MAC
}

// parseAddress also returns the usual spelling of the text. Most texts are no address, and are returned as they are.
func parseAddress(text string) (address, string) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return address{ip: ip}, ip.String()
	}
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return address{prefix: prefix}, prefix.String()
	}
	if mac, err := net.ParseMAC(text); err == nil && len(mac) == len(model.MAC{}) {
		return address{mac: model.MAC(mac)}, mac.String()
	}
	return address{}, text
}

// isMentionedBy reports whether any field of an object or of its status has the address.
func (a address) isMentionedBy(db state.Snapshot, o model.Object) bool {
	var status model.Object
	switch x := o.(type) {
	case *model.Port:
		status = db.PortStatus(x)
	case *model.Router:
		status = db.RouterStatus(x.Name)
	case *model.Node:
		status = db.NodeStatus(x.Hostname)
	}
	return a.isIn(reflect.ValueOf(o)) || a.isIn(reflect.ValueOf(status))
}

func (a address) isIn(v reflect.Value) bool {
	v = reflect.Indirect(v)
	if !v.IsValid() || !v.CanInterface() || v.IsZero() {
		return false
	}
	switch x := v.Interface().(type) {
	case netip.Addr:
		return x == a.ip
	case netip.Prefix: // a default route says nothing about an address
		return x == a.prefix || x.Bits() > 0 && x.Contains(a.ip)
	case model.IPPool:
		return x.Contains(a.ip)
	case model.MAC:
		return x == a.mac
	case model.MACRange:
		return !a.mac.IsZero() && x.Contains(a.mac)
	}
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			if a.isIn(v.Index(i)) {
				return true
			}
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			if a.isIn(field) {
				return true
			}
		}
	}
	return false
}
