package faults

import (
	"errors"
	"net/netip"
	"time"

	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

const (
	servicePort  = 80
	pingInterval = 10 * time.Millisecond
)

// path is a client and an address that it uses.
type path struct {
	from *lab.Host
	to   netip.Addr
	name string // of the destination
}

func (p path) String() string { return p.from.Name + " to " + p.name }

// underWorkload runs do while all paths carry pings and TCP connections. It returns the lost pings, and
// the duplicates and broken connections.
func (l *tenantLab) underWorkload(do func()) (lost, broken error) {
	servers := []*netns.NS{l.Lab.Host(lab.External).NS}
	for _, vm := range l.vms {
		servers = append(servers, vm.NS)
	}
	interval := ovs.Patience(pingInterval)
	tcp := []workload.Kind{workload.Echo, workload.ClientFirst, workload.ServerFirst}
	var paths []workload.Path
	for _, p := range l.paths {
		to := netip.AddrPortFrom(p.to, servicePort)
		paths = append(paths,
			workload.Path{Name: p.String(), Client: p.from.NS, To: to, Kinds: []workload.Kind{workload.Ping}, Interval: interval},
			workload.Path{Name: p.String(), Client: p.from.NS, To: to, Kinds: tcp, Servers: servers})
	}
	l.waitInstalled()
	traffic, err := workload.Start(l.Ctx, workload.Config{}, paths...)
	l.NoError(err)
	defer traffic.Stop()
	l.NoError(pass(l.Ctx, 100*interval))
	do()
	l.NoError(pass(l.Ctx, 100*interval))

	report := traffic.Check(workload.Allowance{Gap: time.Duration(l.tolerated) * interval})
	l.T.Log(report)
	var losses, others workload.Report
	for _, r := range report {
		if errors.Is(r.Err, workload.ErrLoss) {
			losses = append(losses, r)
		} else {
			others = append(others, r)
		}
	}
	return losses.Err(), others.Err()
}
