package routerarp

import (
	"container/heap"
	"time"
)

// task is something that the prober does at a planned time.
type task struct {
	run   func()
	due   time.Time // zero: not planned
	index int       // in the schedule, while it is planned
}

// schedule orders tasks by their time (container/heap).
type schedule []*task

// plan sets the time of a task; zero: none.
func (s *schedule) plan(t *task, at time.Time) {
	if !t.due.IsZero() {
		heap.Remove(s, t.index)
	}
	t.due = at
	if !at.IsZero() {
		heap.Push(s, t)
	}
}

// planBy is plan, unless the task is due earlier.
func (s *schedule) planBy(t *task, at time.Time) {
	if t.due.IsZero() || at.Before(t.due) {
		s.plan(t, at)
	}
}

// runDue runs the tasks whose time has come.
func (s *schedule) runDue(now time.Time) {
	for len(*s) > 0 && !(*s)[0].due.After(now) {
		t := (*s)[0]
		s.plan(t, time.Time{})
		t.run()
	}
}

func (s schedule) Len() int           { return len(s) }
func (s schedule) Less(i, j int) bool { return s[i].due.Before(s[j].due) }
func (s schedule) Swap(i, j int) {
	s[i], s[j] = s[j], s[i]
	s[i].index, s[j].index = i, j
}

// Push implements heap.Interface.
func (s *schedule) Push(x any) {
	t := x.(*task)
	t.index = len(*s)
	*s = append(*s, t)
}

// Pop implements heap.Interface.
func (s *schedule) Pop() any {
	old := *s
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*s = old[:len(old)-1]
	return t
}
