package moves

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"kvnet/agentapi"
)

const (
	// These bound the bytes of all snapshots, and of those from one node, also while they are being received or sent.
	totalBudget = 128 << 20
	nodeBudget  = 48 << 20

	maxResultSize = 1 << 10
)

// Relay keeps the newest snapshot of each move. Its handlers take the authenticated node, and the path value "id".
type Relay struct {
	mu     sync.Mutex
	slots  map[string]*slot
	used   int
	usedBy map[string]int
}

// slot is the Relay's state for one move.
type slot struct {
	source, target string
	progress
	// number is the highest that the server has seen. newest is nil once it is not needed any more.
	number uint64
	newest *snapshot
	// changed is closed for a new snapshot, and with the slot.
	changed chan struct{}
}

// progress is what the server has seen of a copy.
type progress struct {
	offered, requested bool
	// overBudget says that the latest snapshot was refused.
	overBudget bool
	result     *agentapi.CopyResult
}

// snapshot counts against the budgets until its last reference is released.
type snapshot struct {
	source     string
	number     uint64
	size       int
	data       []byte
	references int
}

func (r *Relay) openSlot(id, source, target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slots[id] = &slot{source: source, target: target, changed: make(chan struct{})}
}

func (r *Relay) closeSlot(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.slots[id]; s != nil {
		r.emptyLocked(s)
		close(s.changed)
		delete(r.slots, id)
	}
}

func (r *Relay) progressOf(id string) progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.slots[id].progress
}

func (r *Relay) emptyLocked(s *slot) {
	if s.newest != nil {
		r.releaseLocked(s.newest)
		s.newest = nil
	}
}

func (r *Relay) release(s *snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releaseLocked(s)
}

func (r *Relay) releaseLocked(s *snapshot) {
	s.references--
	if s.references > 0 {
		return
	}
	r.used -= s.size
	r.usedBy[s.source] -= s.size
	if r.usedBy[s.source] == 0 {
		delete(r.usedBy, s.source)
	}
}

// refusal is an HTTP error.
type refusal struct {
	status int
	text   string
}

func (e *refusal) write(w http.ResponseWriter) { http.Error(w, e.text, e.status) }

var (
	notSource  = &refusal{http.StatusForbidden, "the node is not the source of such a migration"}
	notTarget  = &refusal{http.StatusForbidden, "the node is not the target of such a migration"}
	noNumber   = &refusal{http.StatusBadRequest, "the parameter " + agentapi.SnapshotNumber + " must be a number"}
	wrongSize  = &refusal{http.StatusBadRequest, fmt.Sprintf("Content-Length must be from 1 to %d", agentapi.MaxSnapshot)}
	overBudget = &refusal{http.StatusServiceUnavailable, "the server has no memory left for snapshots"}
)

func numberOf(request *http.Request) (uint64, bool) {
	number, err := strconv.ParseUint(request.URL.Query().Get(agentapi.SnapshotNumber), 10, 64)
	return number, err == nil
}

// PutSnapshot takes a snapshot from the source.
func (r *Relay) PutSnapshot(w http.ResponseWriter, request *http.Request, node string) {
	into, upload, refused := r.reserve(request, node)
	if refused != nil {
		refused.write(w)
		return
	}
	defer r.release(upload)
	upload.data = make([]byte, upload.size)
	if _, err := io.ReadFull(request.Body, upload.data); err != nil {
		http.Error(w, "read the snapshot: "+err.Error(), http.StatusBadRequest)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.slots[request.PathValue("id")] != into || upload.number <= into.number {
		return
	}
	r.emptyLocked(into)
	upload.references++
	into.newest = upload
	into.number = upload.number
	into.result = nil
	close(into.changed)
	into.changed = make(chan struct{})
}

// reserve authorizes an upload, and accounts for its memory.
func (r *Relay) reserve(request *http.Request, node string) (*slot, *snapshot, *refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.slots[request.PathValue("id")]
	number, valid := numberOf(request)
	switch {
	case s == nil || s.source != node:
		return nil, nil, notSource
	case !valid:
		return nil, nil, noNumber
	case request.ContentLength <= 0 || request.ContentLength > agentapi.MaxSnapshot:
		return nil, nil, wrongSize
	}
	size := int(request.ContentLength)
	fits := func() bool {
		return size <= min(agentapi.SnapshotRoom(totalBudget, r.used), agentapi.SnapshotRoom(nodeBudget, r.usedBy[node]))
	}
	if !fits() && number > s.number { // or outdated snapshots could keep out all that replace them
		r.emptyLocked(s)
	}
	s.offered = true
	s.overBudget = !fits()
	if s.overBudget {
		return nil, nil, overBudget
	}
	r.used += size
	r.usedBy[node] += size
	return s, &snapshot{source: node, number: number, size: size, references: 1}, nil
}

// GetSnapshot gives the target the next snapshot.
func (r *Relay) GetSnapshot(w http.ResponseWriter, request *http.Request, node string) {
	timeout := time.After(agentapi.MaxWait)
	for {
		next, changed, refused := r.acquire(request, node)
		if refused != nil {
			refused.write(w)
			return
		}
		if next != nil {
			w.Header().Set(agentapi.SnapshotNumberHeader, strconv.FormatUint(next.number, 10))
			w.Header().Set("Content-Length", strconv.Itoa(next.size))
			w.Header().Set("Content-Type", "application/octet-stream")
			_, _ = w.Write(next.data) // the agent retries
			r.release(next)
			return
		}
		select {
		case <-changed:
			continue
		case <-timeout:
		case <-request.Context().Done():
		}
		w.WriteHeader(http.StatusNotModified)
		return
	}
}

// acquire authorizes a download. It returns a snapshot that the caller releases, or a channel to wait on.
func (r *Relay) acquire(request *http.Request, node string) (*snapshot, <-chan struct{}, *refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.slots[request.PathValue("id")]
	if s == nil || s.target != node {
		return nil, nil, notTarget
	}
	known, valid := numberOf(request)
	if !valid {
		return nil, nil, noNumber
	}
	s.requested = true
	if s.newest == nil || s.newest.number <= known {
		return nil, s.changed, nil
	}
	s.newest.references++
	return s.newest, nil, nil
}

// PutResult takes the target's result, and drops the snapshot.
func (r *Relay) PutResult(w http.ResponseWriter, request *http.Request, node string) {
	var result agentapi.CopyResult
	if err := json.NewDecoder(http.MaxBytesReader(w, request.Body, maxResultSize)).Decode(&result); err != nil {
		http.Error(w, "read the result: "+err.Error(), http.StatusBadRequest)
	} else if refused := r.finish(request.PathValue("id"), node, result); refused != nil {
		refused.write(w)
	}
}

func (r *Relay) finish(id, node string, result agentapi.CopyResult) *refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.slots[id]
	if s == nil || s.target != node {
		return notTarget
	}
	if result.Snapshot >= s.number { // it may have come through another server
		r.emptyLocked(s)
		s.number = result.Snapshot
		s.result = &result
	}
	return nil
}
