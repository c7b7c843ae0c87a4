package uplink

import (
	"kvnet/agent/host/ovs"
	"kvnet/model"
	"kvnet/southbound/ovsdb"
)

// SwitchOf returns what the inspection of uplinks needs of the database. tables may be nil.
func SwitchOf(tables *ovsdb.Tables) (s Switch) {
	if tables == nil {
		return s
	}
	for b := range tables.All(ovs.TableBridge) {
		name, kind := ovsdb.Atom[string](b, "name"), ovsdb.Atom[string](b, "datapath_type")
		s.Bridges = append(s.Bridges, name)
		s.Kernel = s.Kernel || name == model.BridgeIntegration && (kind == "" || kind == "system")
	}
	for i := range tables.All(ovs.TableInterface) {
		name := ovsdb.Atom[string](i, "name")
		s.Interfaces = append(s.Interfaces, name)
		if ovsdb.Atom[string](i, "type") == "internal" {
			s.Internal = append(s.Internal, name)
		}
	}
	return s
}
