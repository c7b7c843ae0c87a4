package migration

import (
	"sync"

	"kvnet/agent/feed"
	"kvnet/internal/pause"
)

// outbox has the newest request of a transfer, which every server must get.
type outbox struct {
	mu       sync.Mutex
	request  *feed.Request
	replaced chan struct{}
}

func (o *outbox) put(r feed.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.request = &r
	if o.replaced != nil {
		close(o.replaced)
		o.replaced = nil
	}
}

// get returns the request or nil, and a channel that the next put closes.
func (o *outbox) get() (*feed.Request, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.replaced == nil {
		o.replaced = make(chan struct{})
	}
	return o.request, o.replaced
}

// download is a snapshot from a server, or the reason why it is invalid.
type download struct {
	snapshot
	err    error
	number uint64
	// release returns its memory to the budget.
	release func()
}

// inbox has the newest download from any server, until the worker takes it.
type inbox struct {
	wake chan<- struct{}

	mu      sync.Mutex
	waiting *download
	number  uint64
	closed  bool
}

func (i *inbox) put(d *download) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed || d.number <= i.number {
		d.release()
		return
	}
	if i.waiting != nil {
		i.waiting.release()
	}
	i.waiting = d
	i.number = d.number
	pause.Wake(i.wake)
}

// newest returns the highest number that was ever put.
func (i *inbox) newest() uint64 {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.number
}

func (i *inbox) peek() (waits, last bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.waiting != nil, i.waiting != nil && i.waiting.last
}

// take empties the inbox. The caller releases the download.
func (i *inbox) take() *download {
	i.mu.Lock()
	defer i.mu.Unlock()
	d := i.waiting
	i.waiting = nil
	return d
}

func (i *inbox) close() {
	i.mu.Lock()
	i.closed = true
	i.mu.Unlock()
	if d := i.take(); d != nil {
		d.release()
	}
}
