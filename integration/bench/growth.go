package bench

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/oftest"
)

// The fleet of case r. Each network has its ports on as many different workers, which is the worst
// case for the number of rules, and a security group that admits itself.
const (
	largeFleet        = 1000 // workers
	networksPerWorker = 2
	portsPerNetwork   = 25
)

// measureGrowth compares a large fleet with a tenth of it.
func (b *Bench) measureGrowth(ctx context.Context) (figure, error) {
	f := figure{part: "r"}
	var costs []cost
	for _, workers := range []int{largeFleet / 10, largeFleet} {
		ports := workers * networksPerWorker * portsPerNetwork
		c, err := b.measureCost(ctx, simulation{
			write:    func(ctx context.Context, s *server.Server) error { return writeManyNetworks(ctx, s, workers) },
			child:    "shared-workers",
			workers:  workers,
			switches: 2 * workers,
			minRules: rulesOfPort * portsPerNetwork * ports,
		})
		if err != nil {
			return f, fmt.Errorf("%d workers: %w", workers, err)
		}
		costs = append(costs, c)
		f.details = append(f.details, fmt.Sprintf("%d workers, %d networks, %d ports: %d rules", workers, workers*networksPerWorker, ports, c.rules))
		f.details = append(f.details, c.details()...)
	}
	tenth, whole := costs[0], costs[1]
	f.ratio = fmt.Sprintf("%d workers need %d MiB at peak (goal 2048); %.1f times the memory and %.1f times the CPU time of a tenth (goal 12)",
		largeFleet, whole.peak()>>20, float64(whole.peak())/float64(tenth.peak()), whole.programmed.cpu/tenth.programmed.cpu)
	return f, nil
}

// writeManyNetworks writes the objects of case r.
func writeManyNetworks(ctx context.Context, s *server.Server, workers int) error {
	if err := writeWorkers(ctx, s, workers); err != nil {
		return err
	}
	networks := workers * networksPerWorker
	for n := range networks {
		id := networkID(n)
		body := network(id, "10.1.0")
		body["type"], body["segmentId"], body["mtu"], body["dedicatedBridge"] = model.NetworkVXLAN, strconv.Itoa(firstSegment+n), 1450, false
		if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/network", body); err != nil {
			return err
		}
		group := map[string]any{"id": id, "name": id, "rules": []any{
			map[string]any{"id": id, "securityGroupId": id, "direction": "ingress", "remoteGroupId": id}}}
		if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/security-group", group); err != nil {
			return err
		}
	}
	return writePorts(ctx, s, networks*portsPerNetwork, func(i int) map[string]any {
		id := networkID(i / portsPerNetwork)
		return map[string]any{"vmName": fmt.Sprintf("vm-%d", i), "networkId": id, "macAddress": mac(0x02, i).String(),
			"ipAddress": fmt.Sprintf("10.1.0.%d", 10+i%portsPerNetwork), "deviceId": lab.BridgeDPID(worker(i%workers), lab.BrInt).String(),
			"securityGroups": []string{id}}
	})
}

// bridgesOfManyNetworks are the switches of a worker in case r.
func bridgesOfManyNetworks(worker string) []*oftest.Switch {
	return []*oftest.Switch{
		oftest.New(lab.BridgeDPID(worker, lab.BrInt), flow.PortIntToTun),
		oftest.New(lab.BridgeDPID(worker, lab.BrTun), tunnelName, flow.PortTunToInt),
	}
}
