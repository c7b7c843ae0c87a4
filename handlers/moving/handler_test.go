package moving_test

import (
	"fmt"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/moving"
	"kvnet/model"
)

const vmF = "fa:16:3e:00:00:31" // of flat1

// closed are Mov-R and Mov-D of an interface.
func closed(bridge, intf, mac string) string {
	return fmt.Sprintf(`
		%[1]s table=0,priority=45000,rarp,in_port=%[2]q,dl_src=%[3]s,actions=CONTROLLER:65535,NORMAL
		%[1]s table=0,priority=44000,ipv6,in_port=%[2]q,actions=drop`, bridge, intf, mac)
}

// status says where the VM of a port may move to.
func status(l *handlertest.Lab, mac string, targets ...model.Plug) {
	l.T.Helper()
	p := l.DB.Snapshot().PortByKey(mac)
	l.Put(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, DeviceID: p.DeviceID, Targets: targets})
}

func TestThePodThatAVMMovesToIsNotTakenForTheVM(t *testing.T) {
	l := handlertest.NewCloud(t, moving.New())
	l.Want("no VM moves", "", "")
	w2 := model.Plug{DeviceID: "of:00000000000000c2", Interface: "tap2"}
	status(l, vmF, w2, model.Plug{DeviceID: "of:00000000000000c9", Interface: "tap9"})
	l.Want("a FLAT network, on br-int", "moving/port/"+vmF, closed("c2", "tap2", vmF))
	l.Put(handlertest.Node(model.NodeWorker, "w9", 9))
	l.Want("a worker comes", "moving/port/"+vmF, closed("c2", "tap2", vmF)+closed("c9", "tap9", vmF))
	status(l, vmF)
	l.Want("it has moved", "", "")

	const vmA = "fa:16:3e:00:00:11" // of net1
	status(l, vmA, w2)
	l.Want("a tunnel network, on its bridge", "moving/port/"+vmA, closed("2b0e3cf7", "tap2", vmA)+`
		2b0e3cf7 table=80,priority=30002,dl_dst=fa:16:3e:00:00:11,actions=output:"tap2"`)
	l.Delete(model.KindPort, vmA)
	l.Want("the port is gone, and its status not yet", "", "")
}
