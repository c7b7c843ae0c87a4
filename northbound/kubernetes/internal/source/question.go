package source

import "sync"

// question is asked by many at a time and has one answer for all who ask while the answer
// before is on its way. Nobody gets an answer that is older than the asking.
type question struct {
	mu   sync.Mutex
	next *answer

	asking sync.Mutex // held during a request
}

type answer struct {
	done chan struct{}
	err  error // final when done is closed
}

// ask returns what f returned for this caller or for another one who asked with it.
func (q *question) ask(f func() error) error {
	q.mu.Lock()
	a := q.next
	if a != nil {
		q.mu.Unlock()
		<-a.done
		return a.err
	}
	a = &answer{done: make(chan struct{})}
	q.next = a
	q.mu.Unlock()

	q.asking.Lock()
	defer q.asking.Unlock()
	q.mu.Lock()
	q.next = nil // who comes now needs a later answer
	q.mu.Unlock()
	defer close(a.done)
	a.err = f()
	return a.err
}
