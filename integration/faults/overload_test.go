package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/internal/pause"
)

const (
	syncsSlowly cluster.SyncFault = "delay_enter=300ms"
	// meanStall makes about one stall in 150 last longer than a leader's lease.
	meanStall = 300 * time.Millisecond
	// slowly is what an overloaded cluster may take for anything.
	slowly = 2 * time.Minute
)

// starve lets each server run for a seventh of the time, between stalls of random length, until stop is called.
func starve(ctx context.Context, seed uint64, all ...*server.Server) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var loops sync.WaitGroup
	for i, s := range all {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		pid := s.PID()
		loops.Go(func() {
			for syscall.Kill(pid, syscall.SIGSTOP) == nil {
				pause.For(ctx, time.Duration(random.ExpFloat64()*float64(meanStall)))
				if syscall.Kill(pid, syscall.SIGCONT) != nil || !pause.For(ctx, meanStall/6) {
					return
				}
			}
		})
	}
	return func() {
		cancel()
		loops.Wait()
	}
}

// slowDisks delays each sync of the servers until repair is called.
func slowDisks(ctx context.Context, all ...*server.Server) (repair func(), err error) {
	var repairs []func()
	repair = func() {
		for _, r := range repairs {
			r()
		}
	}
	for _, s := range all {
		r, err := (&cluster.Member{Server: s}).BreakDisk(ctx, syncsSlowly)
		if err != nil {
			repair()
			return nil, err
		}
		repairs = append(repairs, r)
	}
	return repair, nil
}

// logged counts a message in the logs of servers.
func logged(message string, all ...*server.Server) (count int) {
	for _, s := range all {
		log, _ := os.ReadFile(s.LogFile()) // a server that runs has one
		count += strings.Count(string(log), message)
	}
	return count
}

const (
	electedMessage = "this server is now the leader"
	movedMessage   = "router changed its gateway"
)

// All servers lack CPU and have slow disks, and switches reconnect slowly. Changes complete without moving the
// router, check names the causes, and a dead gateway and a dead leader are replaced.
func overloaded(f *field) error {
	return f.onSmallDisks(func() error {
		var all []*server.Server
		for _, m := range f.Members {
			all = append(all, m.Server)
		}
		repair, err := slowDisks(f.ctx, all...)
		if err != nil {
			return err
		}
		defer repair()
		defer starve(f.ctx, f.seed, all...)()
		f.mark = f.Mark()
		elections := logged(electedMessage, all...)
		moves := logged(movedMessage, all...)
		if err := f.changeWhileSwitchesReconnect(); err != nil {
			return err
		}
		elections = logged(electedMessage, all...) - elections
		moves = logged(movedMessage, all...) - moves
		f.note("%d elections in %s", elections, time.Since(f.mark.Time).Round(time.Second))
		if moves > 0 || elections > 1 {
			return fmt.Errorf("%d routers have left a healthy gateway, and there were %d elections", moves, elections)
		}
		if err := errors.Join(f.waitOverloadReported(), f.loseGateway(), f.loseLeader()); err != nil {
			return err
		}
		f.verdict = new(f.Judge(f.mark))
		if f.verdict.Writers() > 1 {
			return fmt.Errorf("two servers wrote at once:\n%s", f.verdict)
		}
		return nil
	})
}

func (f *field) changeWhileSwitchesReconnect() (err error) {
	traffic, err := f.StartTraffic(f.ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, traffic.Stop().None()) }()
	random := rand.New(rand.NewPCG(f.seed, servers))
	bridges := f.bridgesOf(lab.Gateway)
	for _, i := range random.Perm(len(bridges)) {
		for _, m := range f.Members {
			m.Relay.Hold(bridges[i])
		}
		pause.For(f.ctx, time.Second+time.Duration(random.IntN(1000))*time.Millisecond)
		for _, m := range f.Members {
			m.Relay.Admit()
		}
		if err := cluster.Await(f.ctx, slowly, "a change", f.someWork); err != nil {
			return err
		}
	}
	return nil
}

func (f *field) waitOverloadReported() error {
	return cluster.Await(f.ctx, slowly, "check to report the overload", func() error {
		_, body, err := f.leader.Do(f.ctx, http.MethodGet, "/kvnet/v1/check", nil)
		if text := string(body); err == nil && (!strings.Contains(text, "for the CPU") || !strings.Contains(text, "its disk has taken over")) {
			err = errors.New(text)
		}
		return err
	})
}

// loseLeader does not wait until the leader has all switches, because those of a lost gateway time out.
func (f *field) loseLeader() error {
	var leader *cluster.Member
	err := cluster.Await(f.ctx, slowly, "a leader", func() (err error) {
		leader, err = f.Leader(f.ctx)
		return err
	})
	if err != nil {
		return err
	}
	killed := time.Now()
	err = errors.Join(leader.Kill(), f.waitLeaderIs(f.Followers(leader)...))
	f.note("a new leader after %s", time.Since(killed).Round(100*time.Millisecond))
	return err
}
