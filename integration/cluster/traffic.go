package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
)

// Pulse is the time between two packets of each stream.
const Pulse = 20 * time.Millisecond

// trafficPort is that of the server outside. Calls use another.
const trafficPort = 444

var trafficConnections = []workload.Kind{workload.ClientFirst, workload.ServerFirst, workload.Echo, workload.Push}

// Traffic is what goes on while a fault happens: pings and datagrams of a VM that
// leave through the router, pings and TCP connections from outside to the
// balancer, TCP connections of the VM to the outside.
type Traffic struct {
	workload *workload.Workload
}

// StartTraffic returns when all of it flows. A World has one Traffic at a time.
func (w *World) StartTraffic(ctx context.Context) (t *Traffic, err error) {
	ext := w.Host(lab.External).NS
	out := workload.Path{
		Name: "out", Client: w.Host(talker().Name).NS, To: netip.AddrPortFrom(internet, trafficPort), Servers: []*netns.NS{ext},
		Kinds: append([]workload.Kind{workload.Ping, workload.UDPEcho}, trafficConnections...), Interval: Pulse,
	}
	in := workload.Path{Name: "in", Client: ext, To: floating, Kinds: append([]workload.Kind{workload.Ping}, trafficConnections...), Interval: Pulse}
	for _, vm := range VMs {
		in.Servers = append(in.Servers, w.Host(vm.Name).NS)
	}
	running, err := workload.Start(ctx, workload.Config{}, out, in)
	if err != nil {
		return nil, err
	}
	return &Traffic{running}, nil
}

// Loss is what became of the traffic.
type Loss struct {
	Sent, Lost int
	LongestGap time.Duration
	// Connections is how many TCP connections there were, Broken how many of them
	// answer no more.
	Connections, Broken int
	Details             []string
}

// Stop ends the traffic.
func (t *Traffic) Stop() Loss {
	defer t.workload.Stop()
	report := t.workload.Check(workload.Allowance{})
	total := report.Total()
	l := Loss{Sent: total.Sent, Lost: total.Lost, LongestGap: total.LongestGap}
	for _, r := range report {
		if r.Err != nil {
			l.Details = append(l.Details, fmt.Sprintf("%s %s: %v", r.Kind, r.Path, r.Err))
		}
		if slices.Contains(trafficConnections, r.Kind) {
			l.Connections++
			if r.Err != nil {
				l.Broken++
			}
		}
	}
	return l
}

// None returns an error if anything was lost.
func (l Loss) None() error {
	if l.Lost == 0 && l.Broken == 0 && len(l.Details) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d packets were lost and %d of %d connections broke: %w", l.Lost, l.Sent, l.Broken, l.Connections, joined(l.Details))
}

func joined(texts []string) error {
	var errs []error
	for _, s := range texts {
		errs = append(errs, errors.New(s))
	}
	return errors.Join(errs...)
}
