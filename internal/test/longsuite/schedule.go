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

// scheduler starts the stalest tests, and records their results.
type scheduler struct {
	*suite
	slots   int
	running int
	started map[entry]bool
	// aloneTurn says which kind of tests has had the machine since turnBegan.
	aloneTurn bool
	turnBegan time.Time
}

// runAll runs each entry that is not done at most once. It returns why it has stopped early.
func (s *suite) runAll(ctx context.Context, slots int) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	sched := &scheduler{suite: s, slots: slots, started: map[entry]bool{}}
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
	for startJobs(); sched.running > 0; {
		var err error
		select {
		case r := <-results:
			err = s.record.add(r)
		case j := <-ended:
			sched.running--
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

// next takes the entries for one more process, or returns nil if none can start now.
func (s *scheduler) next(ctx context.Context) (entries []entry) {
	if s.running == s.slots || s.running > 0 && s.aloneTurn {
		return nil
	}
	queue := s.queue(ctx)
	if len(queue) == 0 {
		return nil
	}
	first := slices.IndexFunc(queue, func(i item) bool { return i.runsAlone() == s.aloneTurn })
	if first < 0 || first > 0 && time.Since(s.turnBegan) > turnLength {
		if s.running > 0 {
			return nil
		}
		first, s.aloneTurn, s.turnBegan = 0, !s.aloneTurn, time.Now()
	}
	if s.turnBegan.IsZero() {
		s.turnBegan = time.Now()
	}
	for _, i := range queue {
		if i.sharesProcessWith(queue[first].entry) {
			entries = append(entries, i.entry)
			s.started[i.entry] = true
		}
	}
	s.running++
	return entries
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
