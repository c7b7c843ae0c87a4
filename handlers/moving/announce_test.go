package moving_test

import (
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/moving"
	"kvnet/model"
)

func TestAPortIsAnnouncedWhereKubeVirtAndItsBindingAgree(t *testing.T) {
	l := handlertest.NewCloud(t, moving.New())
	const w1, w2 = "of:00000000000000c1", "of:00000000000000c2"
	for _, host := range []string{"w1", "w2"} {
		l.Put(&model.NodeStatus{Hostname: host, Life: l.DB.Snapshot().Node(host).Created, InterfacesKnown: true, PluginInterfaces: true})
	}
	bind := func(mac string, origin model.Origin, named, bound model.DeviceID) {
		p := *l.DB.Snapshot().PortByKey(mac)
		p.Origin, p.DeviceID = origin, named
		l.Put(&p)
		l.Put(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, Named: named, DeviceID: bound, Interface: "tap"})
	}
	vm := model.Origin{Kind: "VirtualMachine", UID: "1"}
	bind(vmF, model.Origin{}, w1, w1)
	bind("fa:16:3e:00:00:11", vm, w1, w1)
	l.Want("a port of REST, and one of a tunnel network", "", "")
	bind(vmF, vm, w1, w2)
	l.Want("the guest may still run on the source", "", "")
	bind(vmF, vm, w2, w2)
	l.Has("it has arrived", "c2 table=0,")
	l.HasNot("it has arrived", "c1 table=")
}
