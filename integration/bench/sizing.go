package bench

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// The default size of case q. Its rules grow with the product of both.
const (
	DefaultWorkers = 50
	DefaultPorts   = 1000
)

// rulesOfPort are the rules that each port has on each worker: for ARP, the tunnel and the group.
const rulesOfPort = 3

// measureSizing measures one tunnel network with ports on all workers and a security group that admits itself.
func (b *Bench) measureSizing(ctx context.Context) (figure, error) {
	workers, ports := cmp.Or(b.Workers, DefaultWorkers), cmp.Or(b.Ports, DefaultPorts)
	if workers < 1 || ports < workers || ports > 65000 {
		return figure{}, fmt.Errorf("%d ports on %d workers: each worker needs a port, and the network has room for 65000", ports, workers)
	}
	fmt.Fprintf(b.Out, "(q) one network with %d ports on %d workers:\n", ports, workers)
	c, err := b.simulate(ctx, simulation{
		name:     "q",
		write:    func(ctx context.Context, s *server.Server) error { return writeOneNetwork(ctx, s, workers, ports) },
		bridges:  func(worker string) []*sim.Switch { return bridgesOfOneNetwork(sim.NewSwitch, worker) },
		workers:  workers,
		minRules: rulesOfPort * workers * ports,
	})
	if err != nil {
		return figure{}, err
	}
	return figure{part: "q", ratio: fmt.Sprintf("%d rules, %d MiB resident at peak", c.rules, c.peak()>>20)}, nil
}

// writeOneNetwork writes the objects of case q.
func writeOneNetwork(ctx context.Context, s *server.Server, workers, ports int) error {
	if err := writeWorkers(ctx, s, workers); err != nil {
		return err
	}
	network := tunnelNetwork(0)
	network["cidr"] = "10.1.0.0/16"
	if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/network", network); err != nil {
		return err
	}
	group := map[string]any{"id": "all", "name": "all", "rules": []any{
		map[string]any{"id": "members", "securityGroupId": "all", "direction": "ingress", "remoteGroupId": "all"}}}
	if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/security-group", group); err != nil {
		return err
	}
	return writePorts(ctx, s, ports, func(i int) map[string]any {
		return map[string]any{"vmName": fmt.Sprintf("vm-%d", i), "networkId": networkID(0), "macAddress": mac(0x02, i).String(),
			"ipAddress": address(10<<24|1<<16, 10+i).String(), "deviceId": lab.BridgeDPID(worker(i%workers), lab.BrInt).String(),
			"securityGroups": []string{"all"}}
	})
}

// bridgesOfOneNetwork are the switches of a worker in cases q and s.
func bridgesOfOneNetwork[S any](newSwitch func(model.DPID, ...string) S, worker string) []S {
	return []S{
		newSwitch(lab.BridgeDPID(worker, lab.BrInt)),
		newSwitch(model.TenantDPID(worker, firstSegment), model.TenantPatchPort(firstSegment)),
		newSwitch(lab.BridgeDPID(worker, lab.BrTun), tunnelName, model.TunnelPatchPort(firstSegment)),
	}
}

// writeWorkers writes the nodes of some workers.
func writeWorkers(ctx context.Context, s *server.Server, workers int) error {
	var nodes []map[string]any
	for w := range workers {
		nodes = append(nodes, map[string]any{"hostname": worker(w), "type": model.NodeWorker,
			"managementIp": fleetAddress(w), "dataIp": fleetAddress(w),
			"integrationBridge": lab.BridgeDPID(worker(w), lab.BrInt).String(), "tunnelBridge": lab.BridgeDPID(worker(w), lab.BrTun).String()})
	}
	return s.Write(ctx, http.MethodPost, server.NodePath, map[string]any{"nodes": nodes})
}
