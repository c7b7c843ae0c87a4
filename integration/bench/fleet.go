package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/openflow/oftest"
)

// The fleet: workers that are played by one process, with VMs of VXLAN networks. Each worker
// has a bridge for each network, as CNI needs it, and each network has VMs on some of them.
const (
	fleetWorkers     = 200
	fleetNetworks    = 20
	fleetPorts       = 10_000
	workersOfNetwork = 20
)

// fleetAddress is that of a worker.
func fleetAddress(w int) string { return address(10<<24|200<<16, w+1).String() }

// fleetSwitches are all bridges of the fleet.
func fleetSwitches() (out []*oftest.Switch) {
	for w := range fleetWorkers {
		name := worker(w)
		tunnel := []string{tunnelName}
		for n := range fleetNetworks {
			segment := uint32(firstSegment + n)
			tunnel = append(tunnel, model.TunnelPatchPort(segment))
			out = append(out, oftest.New(model.TenantDPID(name, segment), model.TenantPatchPort(segment)))
		}
		out = append(out, oftest.New(lab.BridgeDPID(name, lab.BrTun), tunnel...), oftest.New(lab.BridgeDPID(name, lab.BrInt)))
	}
	return out
}

// serveFleet plays all bridges until the first connection ends.
func serveFleet(address string) error {
	ended := make(chan error)
	for _, s := range fleetSwitches() {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return fmt.Errorf("connect a switch: %w", err)
		}
		go func() { ended <- s.Serve(c) }()
	}
	return <-ended
}

// measureFleet has a server take over the fleet, which has no rules.
func (b *Bench) measureFleet(ctx context.Context) (f figure, err error) {
	s, _, stop, err := b.startServer(ctx, "")
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	began := time.Now()
	if err := writeFleet(ctx, s); err != nil {
		return f, err
	}
	written := time.Since(began)

	fleet := b.Child(ctx, "fleet", s.OpenFlow)
	fleet.Stderr = os.Stderr
	began = time.Now()
	if err := fleet.Start(); err != nil {
		return f, fmt.Errorf("start the fleet: %w", err)
	}
	defer func() {
		_ = fleet.Process.Kill()
		_ = fleet.Wait() // it was ended
	}()
	rules, at, err := settledRules(ctx, s, fleetWorkers*(fleetNetworks+2))
	if err != nil {
		return f, err
	}
	rss, _, err := s.Metric(ctx, "process_resident_memory_bytes")
	if err != nil {
		return f, err
	}
	return figure{part: "n", ratio: fmt.Sprintf("%d nodes with %d bridges and %d ports: %d rules in force %.1f s after the first switch connects, %.2f GiB of resident memory",
		fleetWorkers, fleetWorkers*(fleetNetworks+2), fleetPorts, rules, at.Sub(began).Seconds(), rss/(1<<30)),
		details: []string{fmt.Sprintf("all objects written by REST before that, %d clients: %s", clients, short(written))}}, nil
}

// writeFleet writes all objects of the fleet.
func writeFleet(ctx context.Context, s *server.Server) error {
	if err := writeWorkers(ctx, s, fleetWorkers); err != nil {
		return err
	}
	for n := range fleetNetworks {
		body := tunnelNetwork(n)
		body["cidr"] = fmt.Sprintf("10.%d.0.0/16", n+1)
		if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/network", body); err != nil {
			return err
		}
	}
	return writePorts(ctx, s, fleetPorts, fleetPort)
}

// writePorts has several clients create n ports.
func writePorts(ctx context.Context, s *server.Server, n int, body func(i int) map[string]any) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}, Timeout: 15 * time.Second}
	defer client.CloseIdleConnections()
	var wg sync.WaitGroup
	errs := make([]error, clients)
	for c := range clients {
		wg.Go(func() {
			for i := c; i < n && errs[c] == nil; i += clients {
				errs[c] = create(ctx, client, s.REST, "port", body(i))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// fleetPort is the body of the i-th port.
func fleetPort(i int) map[string]any {
	n := i % fleetNetworks
	w := (n*workersOfNetwork + i/fleetNetworks%workersOfNetwork) % fleetWorkers
	return map[string]any{"vmName": fmt.Sprintf("vm-%d", i), "networkId": networkID(n), "macAddress": mac(0x02, i).String(),
		"ipAddress": address(10<<24, (n+1)<<16+10+i/fleetNetworks).String(), "deviceId": lab.BridgeDPID(worker(w), lab.BrInt).String()}
}

// settledRules waits until so many switches are connected and get no more rules.
// It returns how many they have, and since when.
func settledRules(ctx context.Context, s *server.Server, switches int) (rules int, since time.Time, err error) {
	const quietTime = 5 * time.Second
	for {
		var answer struct {
			Switches []struct {
				Flows     int  `json:"flows"`
				Connected bool `json:"connected"`
			} `json:"switches"`
		}
		asked := time.Now()
		if err := whileBusy(ctx, func() error { return s.Read(ctx, "/kvnet/v1/switches", &answer) }); err != nil {
			return 0, since, err
		}
		n, connected := 0, 0
		for _, x := range answer.Switches {
			n += x.Flows
			if x.Connected {
				connected++
			}
		}
		switch now := time.Now(); {
		case n != rules || connected < switches:
			rules, since = n, now
		case now.Sub(since) > quietTime:
			return rules, since, nil
		}
		// The requests must not become a large part of the server's work.
		if err := pause(ctx, min(max(200*time.Millisecond, 10*time.Since(asked)), 2*time.Second)); err != nil {
			return 0, since, err
		}
	}
}

// whileBusy repeats a request for as long as it times out, as it may on an overloaded machine.
func whileBusy(ctx context.Context, request func() error) error {
	for {
		if err := request(); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}
