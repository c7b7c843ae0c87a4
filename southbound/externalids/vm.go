package externalids

import "cmp"

// Row is a row of OVSDB.
type Row interface {
	Key(column, key string) (value string, ok bool)
}

// VM is what whoever attached an interface says of the VM behind it.
type VM struct {
	// MAC is the key AttachedMAC. ID is the key InterfaceID, or <UID of the pod>/<name of the interface in the pod>.
	MAC, ID string
	// Pod is NAMESPACE/POD/INTERFACE if kvnet's plugin has created the interface for a pod.
	Pod string
}

// VMOf reads the rows of an interface and of its port.
func VMOf(iface, port Row) VM {
	id, _ := iface.Key("external_ids", InterfaceID)
	// A pod is known by its UID alone: its author chooses the MAC, and with ovs-cni the iface-id.
	if byPlugin := podInterface(iface, PodUID, IfName); byPlugin != "" {
		return VM{ID: byPlugin, Pod: id}
	}
	mac, _ := iface.Key("external_ids", AttachedMAC)
	return VM{MAC: mac, ID: cmp.Or(podInterface(port, "contPodUid", "contIface"), id)}
}

// podInterface returns <UID of the pod>/<name of the interface in the pod> from two keys of a row's
// external_ids, or "".
func podInterface(r Row, uidKey, nameKey string) string {
	uid, _ := r.Key("external_ids", uidKey)
	name, ok := r.Key("external_ids", nameKey)
	if uid == "" || !ok {
		return ""
	}
	return uid + "/" + name
}
