package faults

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/kubernetes"
	"kvnet/integration/server"
)

// removalLimit is the longest time from the deletion of a dead server's Node to its removal.
const removalLimit = time.Minute

// Each machine of the control plane is replaced twice, as Cluster API does it: a new one is added, an old one
// ends, and its Node is deleted. Nobody runs kvnet cluster remove.
func replaceMachines(f *field) error {
	binary, err := server.Binary()
	if err != nil {
		return err
	}
	var plane *kubernetes.ControlPlane
	f.World, err = startedWith(f.ctx, cluster.Config{Binary: binary}, servers, func(w *cluster.World) (err error) {
		if plane, err = kubernetes.StartControlPlane(f.ctx, "../kubernetes", w.Cluster); err != nil {
			return err
		}
		return plane.AddNodes(f.ctx, cluster.Names(servers)...)
	})
	if err != nil {
		return err
	}
	f.BurstPause = 200 * time.Millisecond
	return f.underTraffic(func() error {
		if err := f.keep(func() error { return f.replaceAllTwice(plane) }); err != nil {
			return err
		}
		return f.ProveWork(f.ctx)
	})
}

func (f *field) replaceAllTwice(plane *kubernetes.ControlPlane) error {
	powerOff := func(m *cluster.Member) error { return errors.Join(m.Filter(f.ctx), f.Silence(f.ctx, m), m.Kill()) }
	ends := []func(*cluster.Member) error{(*cluster.Member).Stop, powerOff}
	var removals []time.Duration
	leaders := 0
	for round, end := range ends {
		machines := slices.Clone(f.Members)
		if round > 0 {
			slices.Reverse(machines) // the oldest tends to lead, and followers are deleted too
		}
		for i, old := range machines {
			if err := f.addMachine(plane, fmt.Sprint("s", (round+1)*servers+i+1)); err != nil {
				return err
			}
			leader, err := f.WaitLeader(f.ctx, soon)
			if err != nil {
				return err
			}
			if leader == old {
				leaders++
			}
			if err := end(old); err != nil {
				return err
			}
			deleted := time.Now()
			if err := errors.Join(plane.DeleteNode(f.ctx, old.Name), f.Remove(f.ctx, old)); err != nil {
				return err
			}
			if err := cluster.WaitVoters(f.ctx, removalLimit, f.Members...); err != nil {
				return err
			}
			removals = append(removals, time.Since(deleted).Round(100*time.Millisecond))
		}
	}
	f.note("removed after %v, %d of them leaders", removals, leaders)
	return nil
}

// addMachine returns when the server of a new Node has a vote.
func (f *field) addMachine(plane *kubernetes.ControlPlane, name string) error {
	if err := plane.AddNodes(f.ctx, name); err != nil {
		return err
	}
	m, err := f.Add(f.ctx, cluster.Addition{Name: name, Expect: servers})
	if err != nil {
		return err
	}
	if err := f.restart(m); err != nil {
		return err
	}
	return errors.Join(f.Connect(f.ctx), cluster.WaitVoters(f.ctx, soon, f.Members...))
}
