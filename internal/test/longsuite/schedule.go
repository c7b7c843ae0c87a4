package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	// turnLength is how long tests that run alone, or the others, keep the machine against staler ones of the other kind.
	// Each change waits for the slowest running test.
	turnLength = 10 * time.Minute
	// editInterval is the time between two searches for edited files.
	editInterval = 5 * time.Second
)

// lane limits how many processes of one kind run at once.
type lane struct{ slots, running int }

// scheduler starts the stalest tests, and records their results.
type scheduler struct {
	*suite
	// Tests on a virtual clock only compute, and those on the real one mostly wait. So the former have their own lane,
	// and use the processors whenever the latter do not, also beside one that runs alone.
	real, virtual lane
	started       map[entry]bool
	// aloneTurn says which kind of tests has had the machine since turnBegan.
	aloneTurn bool
	turnBegan time.Time
}

// runAll runs each entry that is not done at most once. It returns why it has stopped early.
func (s *suite) runAll(ctx context.Context, slots int) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	sched := &scheduler{suite: s, real: lane{slots: slots}, virtual: lane{slots: slots}, started: map[entry]bool{}}
	binaries := &binaries{built: map[binary]func() (string, error){}}
	results, ended := make(chan result), make(chan *job)
	edits := time.NewTicker(editInterval)
	defer edits.Stop()

	startJobs := func() {
		for ctx.Err() == nil {
			entries := sched.next(ctx)
			if entries == nil {
				return
			}
			j := &job{entries: entries, inputs: s.tree.packages[entries[0].Package].inputs, results: results}
			go func() {
				j.run(ctx, binaries)
				ended <- j
			}()
		}
	}
	for startJobs(); sched.real.running+sched.virtual.running > 0; {
		var err error
		select {
		case r := <-results:
			err = s.record.add(r)
		case j := <-ended:
			sched.laneOf(j.entries[0]).running--
			for _, e := range j.unreached {
				delete(sched.started, e)
			}
			fmt.Print(j.summary)
			if err = j.err; err == nil {
				startJobs()
			}
		case <-edits.C:
			err = s.tree.checkUnchanged(ctx)
		}
		if err != nil {
			stop(err)
		}
	}
	if err := s.tree.checkUnchanged(ctx); err != nil {
		return err
	}
	return context.Cause(ctx)
}

func (s *scheduler) laneOf(e entry) *lane {
	if e.hasOwnClock() {
		return &s.virtual
	}
	return &s.real
}

// next takes the entries for one more process, or returns nil if none can start now.
func (s *scheduler) next(ctx context.Context) (entries []entry) {
	queue := s.queue(ctx)
	first := slices.IndexFunc(queue, func(i item) bool { return i.hasOwnClock() })
	if first < 0 || s.virtual.running == s.virtual.slots {
		queue = slices.DeleteFunc(queue, func(i item) bool { return i.hasOwnClock() })
		if first = s.nextOnRealClock(queue); first < 0 {
			return nil
		}
	}
	for _, i := range queue {
		if i.sharesProcessWith(queue[first].entry) {
			entries = append(entries, i.entry)
			s.started[i.entry] = true
		}
	}
	s.laneOf(entries[0]).running++
	return entries
}

// nextOnRealClock returns the index of the test that can start now, or -1.
func (s *scheduler) nextOnRealClock(queue []item) int {
	if len(queue) == 0 || s.real.running == s.real.slots || s.real.running > 0 && s.aloneTurn {
		return -1
	}
	first := slices.IndexFunc(queue, func(i item) bool { return i.runsAlone() == s.aloneTurn })
	if first < 0 || first > 0 && time.Since(s.turnBegan) > turnLength {
		if s.real.running > 0 {
			return -1
		}
		first, s.aloneTurn, s.turnBegan = 0, !s.aloneTurn, time.Now()
	}
	if s.turnBegan.IsZero() {
		s.turnBegan = time.Now()
	}
	return first
}

// queue returns the entries that can run, the stalest first. It leaves out those that last took longer than the time that is left.
func (s *scheduler) queue(ctx context.Context) []item {
	deadline, limited := ctx.Deadline()
	queue := slices.DeleteFunc(s.list(), func(i item) bool {
		return i.isDone() || !i.confirmed || s.started[i.entry] || limited && i.last.Seconds > time.Until(deadline).Seconds()
	})
	slices.SortStableFunc(queue, func(a, b item) int { return a.rank.compare(b.rank) })
	return queue
}
