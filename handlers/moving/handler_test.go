package moving_test

import (
	"fmt"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/moving"
	"kvnet/model"
)

const vmF = "fa:16:3e:00:00:31" // of flat1

// status says where the VM of a port may move to.
func status(l *handlertest.Lab, mac string, targets ...model.Plug) {
	l.T.Helper()
	p := l.DB.Snapshot().PortByKey(mac)
	l.Put(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, DeviceID: p.DeviceID, Targets: targets})
}

func TestThePodThatAVMMovesToIsNotTakenForTheVM(t *testing.T) {
	l := handlertest.NewCloud(t, moving.New())
	watched := func(step, bridge, intf, mac string) {
		t.Helper()
		l.Has(step, fmt.Sprintf("%s table=0,priority=44000,ipv6,in_port=%q,actions=drop", bridge, intf))
		l.Has(step, fmt.Sprintf("in_port=%q,dl_src=%s,actions=learn(table=87,", intf, mac))
		l.Has(step, fmt.Sprintf("in_port=%q,dl_src=%s,actions=meter:", intf, mac))
	}
	l.Want("no VM moves", "", "")
	w2 := model.Plug{DeviceID: "of:00000000000000c2", Interface: "tap2"}
	status(l, vmF, w2, model.Plug{DeviceID: "of:00000000000000c9", Interface: "tap9"})
	watched("a FLAT network, on br-int", "c2", "tap2", vmF)
	l.HasNot("not where it runs", "c1 table=")
	l.HasNot("nor on an unknown worker", "tap9")
	l.Put(handlertest.Node(model.NodeWorker, "w9", 9))
	watched("a worker comes", "c9", "tap9", vmF)
	status(l, vmF)
	l.Want("it has moved", "", "")

	const vmA = "fa:16:3e:00:00:11" // of net1
	status(l, vmA, w2)
	watched("a tunnel network, on its bridge", "2b0e3cf7", "tap2", vmA)
	l.Delete(model.KindPort, vmA)
	l.Want("the port is gone, and its status not yet", "", "")
}
