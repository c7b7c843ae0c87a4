package plan

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/handlers/all"
	"kvnet/model"
)

// publishedTeam returns a fleet whose workers are gateways too, and a team. The first VM of each worker but the last has a floating IP.
func publishedTeam(workers, vms int, distributed bool) []model.Object {
	var objects []model.Object
	for _, o := range slices.Concat(fleet(workers), team("team", 1, vms, workers)) {
		switch o := o.(type) {
		case *model.LoadBalancer, *model.LoadBalancerStatus, *model.FloatingIP:
			continue
		case *model.Network:
			o.DistributedFloatingIPs = distributed && o.ID == "ext"
		case *model.Node:
			o.EnableGateway, o.GatewayBridgeName = o.RunsVMs(), new("external")
		case *model.NodeStatus:
			o.FloatingNetworks = []string{"ext"}
		case *model.Port:
			if int(o.MAC[5]) >= workers-1 {
				break
			}
			objects = append(objects, &model.FloatingIP{
				Meta: stored, Written: o.Written, ID: o.VMName, RouterName: "team", VMName: &o.VMName,
				FloatingIP: netip.AddrFrom4([4]byte{172, 16, 2, o.MAC[5]}), FixedIP: o.IP,
			})
		}
		objects = append(objects, o)
	}
	return objects
}

// BenchmarkMigrationOfAFloatingIP measures the planner's CPU time for one migration: a target, the handover, and the end. The
// router's external side follows the VM. If the VM is alone on its worker, its network does too, which changes all flood lists.
func BenchmarkMigrationOfAFloatingIP(b *testing.B) {
	for _, alone := range []bool{false, true} {
		for _, distributed := range []bool{false, true} {
			for _, nodes := range []int{5, 50} {
				b.Run(fmt.Sprintf("alone=%t/distributed=%t/nodes=%d", alone, distributed, nodes), func(b *testing.B) {
					vms := 2 * nodes
					if alone {
						vms = nodes - 1
					}
					migrateFirstVM(b, publishedTeam(nodes, vms, distributed), device(0x10001+nodes))
				})
			}
		}
	}
}

// migrateFirstVM moves a VM to a worker and back.
func migrateFirstVM(b *testing.B, objects []model.Object, to model.DeviceID) {
	p := plannerOf(b, stateOf(b, objects), all.Handlers()...)
	status := *p.snap.PortStatus(p.snap.Port(model.MAC{2, 1}))
	write := func(at model.DeviceID, targets ...model.Plug) {
		next := status
		next.DeviceID, next.Targets = at, targets
		p.put(&next)
		for p.Busy() {
			p.Step()
		}
	}
	plugAt := func(d model.DeviceID) model.Plug {
		return model.Plug{DeviceID: d, Interface: status.Interface, Bridge: status.Bridge}
	}
	from := status.DeviceID
	var cpu time.Duration
	for b.Loop() {
		cpu += threadCPU(func() {
			write(from, plugAt(to))
			write(to, plugAt(from))
			write(to)
		})
		from, to = to, from
	}
	b.ReportMetric(float64(cpu.Microseconds())/float64(b.N), "cpu-µs/op")
}
