package check

import (
	"fmt"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/reconcile"
)

func TestThePortsThatWaitForRoomInAPlainNetworkAreOneFinding(t *testing.T) {
	objects := []model.Object{model.PlainNetwork("lab", 1400)}
	for i := range 2 * model.MaxPlainPorts {
		objects = append(objects, &model.Port{VMName: fmt.Sprint("vm", i), NetworkID: "lab", MAC: model.MAC{2, 0, 0, 0, byte(i >> 8), byte(i)}})
	}
	c := checkerOf(t, objects...)
	var waits []reconcile.OwnerProblem
	cached := c.DB.CacheFacts()
	for p := range c.DB.Ports() {
		if problem := handlers.CheckPlainLimit(cached, p); problem != nil {
			waits = append(waits, reconcile.OwnerProblem{Owner: desired.OwnerOf("plain", "port", p.Key()), Problem: problem})
		}
	}
	c.allWaiting(waits)
	expect(t, c.rootCauses(), "warning plain: has 512 ports, but only the oldest 256 pass traffic | VM vm256, VM vm257, VM vm258, VM vm259 and 252 more")
}
