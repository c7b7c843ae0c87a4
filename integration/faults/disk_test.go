package faults

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
)

// The leader's disk is full: its writes fail or another server takes over, and
// nothing is lost when there is space again.
func fullDisk(f *field) (err error) {
	return f.own(servers, true, func() error {
		f.mark = f.Mark()
		free, err := cluster.Fill(f.leader.Dir)
		if err != nil {
			return err
		}
		return f.keepDespite(free)
	})
}

func (f *field) keepDespite(free func() error) error {
	b := f.StartBurst(f.ctx, "full")
	err := rest(f, outage())
	accepted, failed := b.Stop()
	f.note("while full %d writes were taken, %d refused", len(accepted), failed)
	if err = errors.Join(err, free()); err != nil {
		return err
	}
	if !f.leader.Running() {
		f.note("the leader ended")
		if err := f.restart(f.leader); err != nil {
			return err
		}
	}
	if err := f.recover(f.ctx); err != nil {
		return err
	}
	for _, m := range f.Serving() {
		if err := f.Missing(f.ctx, m, accepted); err != nil {
			return err
		}
	}
	return f.ProveWork(f.ctx)
}

// Free disk space at which a server writes nothing, only decisions, and everything.
const (
	roomForNothing   = 50 << 20
	roomForDecisions = 100 << 20
	roomForAll       = 1 << 30
)

// onSmallDisks runs a case with three servers of its own, and shows their logs if it fails.
func (f *field) onSmallDisks(inject func() error) (err error) {
	if f.World, err = started(f.ctx, servers, true); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			for _, m := range f.Members {
				f.note("log of %s:\n%s\n", m.Name, m.LogTail())
			}
		}
		err = f.end(err)
	}()
	if f.leader, err = f.WaitLeader(f.ctx, ovs.Patience(soon)); err != nil {
		return err
	}
	return inject()
}

// loseGateway cuts the active gateway off, and waits until new connections work through the other.
func (f *field) loseGateway() error {
	f.mute(lab.Gateway)
	if err := f.Node(lab.Gateway).Unplug(f.ctx); err != nil {
		return err
	}
	lost := time.Now()
	calls := f.StartCalls(f.ctx)
	defer func() { _, _ = calls.Stop() }()
	outage, err := calls.Outage(f.ctx, lost, 0)
	f.note("new connections work after %s", outage.Round(10*time.Millisecond))
	return err
}

// waitLeaderIs waits until one of the members leads.
func (f *field) waitLeaderIs(members ...*cluster.Member) error {
	return cluster.Await(f.ctx, ovs.Patience(soon), "a leader that can write", func() error {
		_, err := f.LeaderAmong(f.ctx, members)
		return err
	})
}

// waitWrites waits until a member has logged what it can write.
func (f *field) waitWrites(m *cluster.Member, writes string) error {
	return cluster.Await(f.ctx, ovs.Patience(soon), m.Name+" to notice its disk", func() error {
		log, err := os.ReadFile(m.LogFile())
		if err == nil && !strings.Contains(string(log), "writes="+writes) {
			err = errors.New("its log does not say so")
		}
		return err
	})
}

// Neither the leader nor the next by name can store a decision. The third server moves the router.
func leaderLowOnDisk(f *field) error {
	return f.onSmallDisks(func() error {
		followers := f.Followers(f.leader)
		if err := errors.Join(cluster.LeaveFree(followers[0].Dir, roomForNothing), cluster.LeaveFree(f.leader.Dir, roomForNothing)); err != nil {
			return err
		}
		return errors.Join(f.loseGateway(), f.waitLeaderIs(followers[1]))
	})
}

func failingDisk(fault cluster.SyncFault, file string) func(*field) error {
	return func(f *field) error {
		return f.onSmallDisks(func() error {
			repair, err := f.leader.BreakFile(f.ctx, fault, file)
			if err != nil {
				return err
			}
			err = errors.Join(f.loseGateway(), f.waitLeaderIs(f.Followers(f.leader)...))
			repair()
			return errors.Join(err, f.leader.Kill())
		})
	}
}

// Leadership stays put while all servers can write equally little, goes to the one that can write the most,
// and after its death to the best of the rest.
func allLowOnDisk(f *field) error {
	return f.onSmallDisks(func() error {
		first, followers := f.leader, f.Followers(f.leader)
		for _, m := range append(followers, first) {
			if err := errors.Join(cluster.LeaveFree(m.Dir, roomForDecisions), f.waitWrites(m, "decisions")); err != nil {
				return err
			}
		}
		f.mark = f.Mark()
		if err := rest(f, 5*time.Second); err != nil {
			return err
		}
		if others := f.Masters(f.mark, first); len(others) > 0 {
			return fmt.Errorf("leadership has moved although no server can write more: %v", others)
		}
		if err := errors.Join(cluster.LeaveFree(followers[0].Dir, roomForAll), f.waitLeaderIs(followers[0])); err != nil {
			return err
		}
		if err := errors.Join(cluster.LeaveFree(first.Dir, roomForNothing), f.waitWrites(first, "nothing"), followers[0].Kill()); err != nil {
			return err
		}
		return f.waitLeaderIs(followers[1])
	})
}
