package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

var (
	internet = netip.MustParseAddr(lab.InternetIP)
	outside  = netip.AddrPortFrom(internet, 443)
	floating = netip.MustParseAddrPort(BalancerIP + ":80")
)

// World is a cluster with a workload and the service that Calls need.
type World struct {
	*Cluster
	// BurstPause is the time between two writes of a Burst.
	BurstPause time.Duration
}

// LabConfig is the lab of a World: six switches with a controller.
var LabConfig = lab.FlatConfig{Workers: 1, Gateways: 2}

// NewWorld builds the lab with the VMs and that service, and the management
// network. There are no servers yet.
func NewWorld(ctx context.Context, c Config) (w *World, err error) {
	l, err := lab.NewFlat(ctx, LabConfig)
	if err != nil {
		return nil, err
	}
	w = &World{}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
			w = nil
		}
	}()
	if w.Cluster, err = New(ctx, l, c); err != nil {
		return w, err
	}
	for _, v := range VMs {
		if _, err := l.AddVM(ctx, lab.Worker(1), lab.HostConfig{Name: v.Name, MAC: v.MAC, Address: v.IP + "/24", Gateway: "192.168.10.1"}); err != nil {
			return w, err
		}
	}
	service, err := probe.ServeTCP(w.Host(lab.External).NS, outside)
	if err == nil {
		w.OnClose(service.Close)
	}
	return w, err
}

// Close stops and removes everything.
func (w *World) Close() error { return errors.Join(w.Cluster.Close(), w.Flat.Close()) }

// Configure makes the workload by requests to m and waits until packets pass.
func (w *World) Configure(ctx context.Context, m *Member) error {
	for _, r := range w.Workload() {
		if err := m.Write(ctx, r.Method, r.Path, r.Body); err != nil {
			return err
		}
		if r.Path == server.NodePath { // a router gets the gateway that it names only if that is COMPLETE
			if err := w.WaitNodes(ctx, m); err != nil {
				return err
			}
		}
	}
	return w.WaitWorking(ctx)
}

// talker is the VM that speaks to the outside. Balancers have pings of their members leave
// with the VIP, and the answers go to any member (row L-11 of docs/develop/onos-differences.md): which one
// is a matter of the hash, and so of the datapath.
func talker() VM {
	if ovs.InKernel() {
		return VMs[2]
	}
	return VMs[0]
}

// setUpTime is what nodes, rules and the first packets may take.
const setUpTime = time.Minute

// WaitWorking waits until all nodes are COMPLETE, the balancer has both members,
// and packets pass.
func (w *World) WaitWorking(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ovs.Patience(setUpTime))
	defer cancel()
	leader, err := w.WaitLeader(ctx, setUpTime)
	if err != nil {
		return err
	}
	if err := w.WaitNodes(ctx, leader); err != nil {
		return err
	}
	if err := w.WaitBalancer(ctx, VMs[0].IP, VMs[1].IP); err != nil {
		return err
	}
	if err := errors.Join(
		probe.Ping(ctx, w.Host(talker().Name).NS, internet),
		probe.Ping(ctx, w.Host(lab.External).NS, floating.Addr()),
	); err != nil {
		return err
	}
	return w.WaitQuiet(ctx)
}

// WaitNodes waits until m says that all nodes are COMPLETE.
func (w *World) WaitNodes(ctx context.Context, m *Member) error {
	return testbed.WaitComplete(ctx, m.Server, slices.Concat(w.Gateways, w.Workers)...)
}

// quiet is how long no server writes until the switches count as finished.
const quiet = time.Second

// WaitQuiet waits until no server has written to a switch for a while.
func (w *World) WaitQuiet(ctx context.Context) error {
	mark := w.Mark()
	return Await(ctx, setUpTime, "the switches to be finished", func() error {
		last := mark.Time
		for _, f := range w.Writes(mark) {
			last = f.Time
		}
		if since := time.Since(last); since < quiet {
			return fmt.Errorf("the last write is %s old", since)
		}
		return nil
	})
}

// WaitBalancer waits until the balancer's group on the gateway has these members.
func (w *World) WaitBalancer(ctx context.Context, members ...string) error {
	want := slices.Sorted(slices.Values(members))
	return Await(ctx, setUpTime, "the balancer's group", func() error {
		groups, err := w.Node(lab.Gateway).Selecting(ctx, lab.BrInt)
		if err != nil {
			return err
		}
		if len(groups) != 1 || !slices.Equal(slices.Compact(groups[0].Targets()), want) {
			return fmt.Errorf("the groups are %v", groups)
		}
		return nil
	})
}

// WaitTargets waits until some balancer's group on the gateway has exactly these
// members or, if it is not to be there, none has.
func (w *World) WaitTargets(ctx context.Context, there bool, members ...string) error {
	want := slices.Sorted(slices.Values(members))
	return Await(ctx, setUpTime, "a balancer's group", func() error {
		groups, err := w.Node(lab.Gateway).Selecting(ctx, lab.BrInt)
		if err == nil && slices.ContainsFunc(groups, func(g ovs.Group) bool { return slices.Equal(slices.Compact(g.Targets()), want) }) != there {
			err = fmt.Errorf("the groups are %v", groups)
		}
		return err
	})
}
