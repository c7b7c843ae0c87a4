package bench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"kvnet/cluster/store"
	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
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
		fmt.Fprintf(b.Out, "(r) %d workers, %d networks, %d ports:\n", workers, workers*networksPerWorker, ports)
		c, err := b.simulate(ctx, simulation{
			name:     fmt.Sprint("r", workers),
			write:    func(ctx context.Context, s *server.Server) error { return writeManyNetworks(ctx, s, workers) },
			bridges:  bridgesOfManyNetworks,
			workers:  workers,
			minRules: rulesOfPort * portsPerNetwork * ports,
		})
		if err != nil {
			return f, fmt.Errorf("%d workers: %w", workers, err)
		}
		costs = append(costs, c)
	}
	tenth, whole := costs[0], costs[1]
	f.ratio = fmt.Sprintf("%d workers need %d MiB at peak (goal 1536); %.1f times the CPU time of a tenth (goal 12); takeover in %s (goal 30 s)",
		largeFleet, whole.peak()>>20, over(whole.programmed.cpu, tenth.programmed.cpu), short(whole.restart.all.wall))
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
	return writeBoundPorts(ctx, s, workers)
}

// writeBoundPorts writes the ports of case r.
func writeBoundPorts(ctx context.Context, s *server.Server, workers int) error {
	err := writePorts(ctx, s, workers*networksPerWorker*portsPerNetwork, func(i int) map[string]any {
		n := i / portsPerNetwork
		return map[string]any{"vmName": fmt.Sprintf("vm-%d", i), "networkId": networkID(n), "macAddress": mac(0x02, i).String(),
			"ipAddress": fmt.Sprintf("10.1.0.%d", 10+i%portsPerNetwork),
			"deviceId":  lab.BridgeDPID(worker(i%workers), lab.BrInt).String(), "securityGroups": []string{networkID(n)}}
	})
	if err != nil {
		return err
	}
	if err := s.Stop(); err != nil {
		return err
	}
	if err := storeBindings(ctx, s); err != nil {
		return fmt.Errorf("store the port bindings: %w", err)
	}
	s.ManageBridges = true
	return s.Start(ctx)
}

// storeBindings writes into the store of a stopped server what a leader learns from the workers' OVSDB,
// which case r lacks. A leader keeps these bindings for as long as it cannot reach the workers.
func storeBindings(ctx context.Context, s *server.Server) (err error) {
	db := state.New()
	st, err := store.Open(ctx, store.Config{Dir: s.DataDir(), Name: s.Name, Listen: s.Store, OpTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler)}, db)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	term, err := st.TakeTerm(ctx, s.Name, "bindings")
	if err != nil {
		return err
	}
	var decisions []store.Decision
	snapshot := db.Snapshot()
	for n := range snapshot.Nodes() {
		decisions = append(decisions, store.Decision{
			Old: snapshot.Get(model.KindNodeStatus, n.Hostname),
			New: &model.NodeStatus{Hostname: n.Hostname, Life: n.Created, State: model.NodeInit, InterfacesKnown: true},
		})
		i := 0
		for p := range snapshot.PortsByDevice(n.IntegrationDPID()) {
			decisions = append(decisions, store.Decision{New: &model.PortStatus{
				MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, Named: p.DeviceID, DeviceID: p.DeviceID,
				Interface: tapName(i), Bridge: lab.BrInt,
			}})
			i++
		}
	}
	_, err = st.Decide(ctx, term, decisions)
	return err
}

func tapName(i int) string { return "tap" + strconv.Itoa(i) }

// bridgesOfManyNetworks are the switches of a worker in case r.
func bridgesOfManyNetworks(worker string) []*sim.Switch {
	ports := []string{flow.PortIntToTun}
	for i := range networksPerWorker * portsPerNetwork {
		ports = append(ports, tapName(i))
	}
	return []*sim.Switch{
		sim.NewSwitch(lab.BridgeDPID(worker, lab.BrInt), ports...),
		sim.NewSwitch(lab.BridgeDPID(worker, lab.BrTun), tunnelName, flow.PortTunToInt),
	}
}
