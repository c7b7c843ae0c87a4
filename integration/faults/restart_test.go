package faults

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/lab"
	"kvnet/integration/relay"
	"kvnet/integration/server"
)

var standbyGateway = lab.GatewayName(2)

// standbyHasOneUplink leaves the standby only its external uplink, which then also stands for the VMs' FLAT network.
func standbyHasOneUplink(f *field) error {
	if err := f.Node(standbyGateway).Vsctl(f.ctx, "del-port", "int-to-flt"); err != nil {
		return err
	}
	body := f.NodeBody()
	body.Nodes = body.Nodes[1:2]
	body.Nodes[0].PhysIntfs = body.Nodes[0].PhysIntfs[:1]
	return f.leader.Write(f.ctx, http.MethodPut, server.NodePath, body)
}

// deadOnStandby has one of the standby's uplinks pass nothing.
func deadOnStandby(bridge string) func(*field) error {
	return func(f *field) error {
		_, err := f.Node(standbyGateway).Ofctl(f.ctx, nil, "add-flow", bridge, "priority=65000,actions=drop")
		return err
	}
}

// restartWith kills the only server under traffic and starts it again, for several orders in which the bridges reconnect.
// No packet may be lost, no router move and no rule be written.
func restartWith(prepare func(*field) error) func(*field) error {
	return func(f *field) (err error) {
		usual := cluster.LabConfig
		cluster.LabConfig.ControlledPhysical = true // so that the nodes name their uplinks
		f.World, err = started(f.ctx, 1, false)
		cluster.LabConfig = usual
		if err != nil {
			return err
		}
		defer func() { err = f.end(err) }()
		f.leader = f.Members[0]
		if err := prepare(f); err != nil {
			return err
		}
		if err := f.WaitWorking(f.ctx); err != nil {
			return err
		}
		active, worker := f.bridgesOf(lab.Gateway), f.bridgesOf(lab.Worker(1))
		for _, order := range []struct {
			name string
			late []string
		}{
			{"the router's br-int last", []string{lab.Gateway + "/" + lab.BrInt}},
			{"the router's gateway last", active},
			{"the standby first", slices.Concat(active, worker)},
			{"the standby last", f.bridgesOf(standbyGateway)},
		} {
			if err := f.restartServer(order.late); err != nil {
				return fmt.Errorf("%s: %w", order.name, err)
			}
		}
		return nil
	}
}

// restartServer lets some bridges reconnect only after the server has probed them.
func (f *field) restartServer(late []string) error {
	m := f.leader
	traffic, err := f.StartTraffic(f.ctx)
	if err != nil {
		return err
	}
	mark := f.Mark()
	err = m.Kill()
	m.Relay.Hold(late...)
	err = errors.Join(err, m.Start(f.ctx), rest(f, longerThanAnyReaction))
	m.Relay.Admit(late...)
	if err == nil {
		err = errors.Join(m.Relay.WaitConnected(f.ctx), f.WaitNodes(f.ctx, m), rest(f, 2*time.Second))
	}
	if err := errors.Join(err, traffic.Stop().None()); err != nil {
		return err
	}
	if writes := f.Writes(mark); len(writes) > 0 {
		return fmt.Errorf("the server has written:\n%s", relay.Describe(writes))
	}
	r, err := m.Router(f.ctx, cluster.Router)
	if err == nil && r.Gateway != lab.Gateway {
		err = fmt.Errorf("the router has moved to %s", r.Gateway)
	}
	return err
}
