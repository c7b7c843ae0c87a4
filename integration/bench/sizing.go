package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/openflow/oftest"
)

// The default size of case q. Its rules grow with the product of both.
const (
	DefaultWorkers = 50
	DefaultPorts   = 1000
)

// bridgesOfWorker are br-int, br-tun and the bridge of the network.
const bridgesOfWorker = 3

// rulesOfPort are the rules that each port has on each worker: for ARP, the tunnel and the group.
const rulesOfPort = 3

// auditPeriod is long enough for a server with default settings to audit each switch.
const auditPeriod = 35 * time.Second

// measureSizing measures the memory and CPU time that a server needs for one tunnel network with
// ports on all workers and a security group that admits itself: to program empty switches, to audit
// them, and to take them over after a restart.
func (b *Bench) measureSizing(ctx context.Context) (f figure, err error) {
	workers, ports := cmp.Or(b.Workers, DefaultWorkers), cmp.Or(b.Ports, DefaultPorts)
	if workers < 1 || ports < workers || ports > 65000 {
		return f, fmt.Errorf("%d ports on %d workers: each worker needs a port, and the network has room for 65000", ports, workers)
	}
	s, _, stop, err := b.startServer(ctx, server.Default)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if err := writeOneNetwork(ctx, s, workers, ports); err != nil {
		return f, err
	}

	switches := b.Child(ctx, "workers", s.OpenFlow, strconv.Itoa(workers))
	switches.Stderr = os.Stderr
	switches.Env = append(os.Environ(), "GOMEMLIMIT=off") // a limit is meant for the server
	began := time.Now()
	if err := switches.Start(); err != nil {
		return f, fmt.Errorf("start the switches: %w", err)
	}
	defer func() {
		_ = switches.Process.Kill()
		_ = switches.Wait() // it was ended
	}()
	rules, at, err := settledRules(ctx, s, bridgesOfWorker*workers, rulesOfPort*workers*ports)
	if err != nil {
		return f, err
	}
	programmed, err := usageOf(ctx, s)
	if err != nil {
		return f, err
	}
	if err := pause(ctx, auditPeriod); err != nil {
		return f, err
	}
	audited, err := usageOf(ctx, s)
	if err != nil {
		return f, err
	}

	if err := s.Stop(); err != nil {
		return f, err
	}
	restarted := time.Now()
	if err := s.Start(ctx); err != nil {
		return f, err
	}
	_, back, err := settledRules(ctx, s, bridgesOfWorker*workers, rules)
	if err != nil {
		return f, err
	}
	takenOver, err := usageOf(ctx, s)
	if err != nil {
		return f, err
	}
	bundles, err := metricOf(ctx, s, "kvnet_bundle_seconds_count")
	if err != nil {
		return f, err
	}
	return figure{part: "q", ratio: fmt.Sprintf("one network with %d ports on %d workers: %d rules, %d MiB resident at peak",
		ports, workers, rules, max(audited.peak, takenOver.peak)>>20),
		details: []string{
			fmt.Sprintf("objects written and empty switches programmed: %s; %s after the first switch connects", programmed, short(at.Sub(began))),
			fmt.Sprintf("%s of audits: %.1f s of CPU, %d MiB at peak", auditPeriod, audited.cpu-programmed.cpu, audited.peak>>20),
			fmt.Sprintf("take-over after a restart: %s; %s, %.0f bundles sent", takenOver, short(back.Sub(restarted)), bundles),
		}}, nil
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

// serveWorkers plays the bridges of some workers until ctx ends. Like real switches they keep
// their rules and connect again when the server restarts.
func serveWorkers(ctx context.Context, address string, workers int) {
	keep := func(s *oftest.Switch) {
		for {
			if c, err := net.Dial("tcp", address); err == nil {
				_ = s.Serve(c) // until the server stops
			}
			if pause(ctx, time.Second) != nil {
				return
			}
		}
	}
	for w := range workers {
		go keep(oftest.New(lab.BridgeDPID(worker(w), lab.BrInt)))
		go keep(oftest.New(model.TenantDPID(worker(w), firstSegment), model.TenantPatchPort(firstSegment)))
		go keep(oftest.New(lab.BridgeDPID(worker(w), lab.BrTun), tunnelName, model.TunnelPatchPort(firstSegment)))
	}
	<-ctx.Done()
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
