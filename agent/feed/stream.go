package feed

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/agent/duty"
	"kvnet/agentapi"
	"kvnet/handlers/dns/localdns"
	"kvnet/internal/jsonl"
	"kvnet/internal/pause"
	"kvnet/internal/unwind"
)

const (
	// namesFile has the sum of all lines as one agentapi.Names.
	namesFile = "names.json"
	// maxNames bounds a line of agentapi.NamesPath. It holds about 400,000 records.
	maxNames = 64 << 20
	// namesTimeout ends a stream whose server has gone silent.
	namesTimeout = 2 * agentapi.NamesKeepalive
	// storeNamesInterval is the shortest time between two writes of all names.
	storeNamesInterval = 2 * time.Second
)

var taskNames = duty.Task{Name: "names", Goal: "store the local DNS names"}

// Stream follows agentapi.NamesPath, and wakes its loop after each line.
type Stream struct {
	duty.NoCleanup
	env     duty.Env
	client  *Client
	current atomic.Pointer[duty.Stream]
	// unstored is signalled when current differs from the file.
	unstored chan struct{}
}

// NewStream returns a Stream that needs a Load before any other use than cleanup.
func NewStream(env duty.Env, client *Client) *Stream {
	return &Stream{env: env, client: client, unstored: make(chan struct{}, 1)}
}

// Load restores the names of the last run. Without them, the network's DNS servers would deny local names until a
// server runs, and guests would cache that.
func (s *Stream) Load() {
	var names agentapi.Names
	if err := s.env.State.ReadJSON(namesFile, &names); err != nil {
		s.env.Log.Warn("the stored DNS names are unusable", "error", err)
		names = agentapi.Names{}
	}
	s.update(names, true)
	s.setStale()
}

// Current returns the sum of all lines.
func (s *Stream) Current() duty.Stream { return *s.current.Load() }

// Info implements duty.Duty.
func (*Stream) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{taskNames}, Files: []string{namesFile}}
}

// Apply leaves the file to Run, because a slow disk must not hold up the loop.
func (*Stream) Apply(context.Context, duty.Input) duty.Result { return duty.Result{} }

// Run implements duty.Runner.
func (s *Stream) Run(ctx context.Context, wake func()) {
	var wg sync.WaitGroup
	defer unwind.Wait(wg.Wait)
	wg.Go(func() { s.storeNames(ctx) })
	s.followNames(ctx, wake)
}

// update takes in a line. The first of a stream replaces everything.
func (s *Stream) update(line agentapi.Names, first bool) {
	next := duty.Stream{Names: new(localdns.Directory)}
	if !first {
		next = s.Current()
	}
	next.Names.Apply(line.Update)
	next.Bridges = line.Bridges
	next.Merge(line.Sections)
	s.current.Store(&next)
}

func (s *Stream) setStale() {
	next := s.Current()
	next.Stale = true
	s.current.Store(&next)
}

// stored returns the content of namesFile.
func (s *Stream) stored() agentapi.Names {
	current := s.Current()
	return agentapi.Names{Update: current.Names.All(), Bridges: slices.Sorted(slices.Values(current.Bridges)), Sections: current.Stored()}
}

// storeNames writes the names after each change, until ctx ends.
func (s *Stream) storeNames(ctx context.Context) {
	store := func() {
		err := s.env.State.WriteJSON(namesFile, s.stored())
		s.env.Status.Record(taskNames, err)
		if err != nil {
			pause.Wake(s.unstored)
		}
	}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-s.unstored:
			store()
			pause.For(ctx, storeNamesInterval)
		}
	}
	if len(s.unstored) > 0 {
		store()
	}
}

// followNames keeps the local names current until ctx ends. It reports no failure: the leader answers meanwhile, and
// the request for the settings fails for the same reasons.
func (s *Stream) followNames(ctx context.Context, wake func()) {
	for delay := minRetryDelay; ; delay = min(2*delay, maxRetryDelay) {
		creds := s.client.credentials()
		var addresses []string
		if creds != nil {
			addresses, _ = s.client.Addresses(ctx)
		}
		for _, address := range addresses {
			started := time.Now()
			err := s.readNames(ctx, address, wake)
			s.setStale()
			wake()
			s.env.Log.Debug("the stream of local names has ended", "server", address, "error", err)
			if time.Since(started) > maxRetryDelay {
				delay = minRetryDelay
			}
		}
		if creds == nil {
			delay = minRetryDelay
		}
		if !pause.For(ctx, delay) {
			return
		}
	}
}

// readNames follows one server until that fails.
func (s *Stream) readNames(ctx context.Context, address string, wake func()) error {
	stream := jsonl.Stream{MaxLine: maxNames, Timeout: namesTimeout, Open: func(ctx context.Context) (io.ReadCloser, error) {
		resp, err := s.client.Open(ctx, address, Request{Method: http.MethodGet, Path: agentapi.NamesPath})
		if err != nil {
			return nil, err
		}
		if resp.StatusCode != http.StatusOK {
			resp.Body.Close()
			return nil, fmt.Errorf("the server responds with %s", resp.Status)
		}
		return resp.Body, nil
	}}
	first := true
	return jsonl.Follow(ctx, stream, func(names agentapi.Names) (bool, error) {
		before := s.Current()
		s.update(names, first)
		wake()
		after := s.Current()
		if first || after.Stored() != before.Stored() || len(names.Zones)+len(names.Records) > 0 || !slices.Equal(after.Bridges, before.Bridges) {
			pause.Wake(s.unstored)
		}
		first = false
		return false, nil
	})
}
