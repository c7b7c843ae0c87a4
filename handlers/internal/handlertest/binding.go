package handlertest

import "kvnet/model"

// KnowInterfaces says that a node's OVSDB has been read, and lists the interfaces that no port is bound to.
// The node's bridges then deliver explicitly.
func (l *Lab) KnowInterfaces(hostname string, unbound ...model.UnboundInterface) {
	l.T.Helper()
	l.Put(&model.NodeStatus{Hostname: hostname, Life: l.DB.Snapshot().Node(hostname).Created, InterfacesKnown: true, Unbound: unbound})
}

// EditStatus writes a changed copy of a port's status, or a new one.
func (l *Lab) EditStatus(mac string, change func(*model.PortStatus)) {
	l.T.Helper()
	db := l.DB.Snapshot()
	p := db.PortByKey(mac)
	st := model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, Named: p.DeviceID, DeviceID: p.DeviceID}
	if old := db.PortStatus(p); old != nil {
		st = *old
	}
	change(&st)
	l.Put(&st)
}

// Bind binds a port to an interface of a bridge on its worker.
func (l *Lab) Bind(mac, intf, bridge string) {
	l.T.Helper()
	l.EditStatus(mac, func(st *model.PortStatus) { st.Interface, st.Bridge = intf, bridge })
}
