package sim

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"sync"
	"time"

	"kvnet/internal/pause"
)

// These are the values of the real agent.
const (
	settingsPath  = "/v1/settings"
	namesPath     = "/v1/names"
	minRetryDelay = 500 * time.Millisecond
	maxRetryDelay = 5 * time.Second
	maxLine       = 64 << 20
)

// keepalive is the longest line of an idle stream of names.
const keepalive = `{"bridges":["br-int"]}`

// Agents keep open the two requests of each node's agent, and discard the responses.
type Agents struct {
	servers []string
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	status AgentStatus
}

// AgentStatus is about all agents.
type AgentStatus struct {
	Bytes    int       // of settings and names so far, without keepalives
	Received time.Time // when the last of those arrived
	// Unserved counts the requests that have had no response since they began or failed. Err is the last failure.
	Unserved int
	Err      error
}

// NewAgents returns an empty group of agents for some servers. They run until Close.
func NewAgents(ctx context.Context, servers []string) *Agents {
	ctx, cancel := context.WithCancel(ctx)
	return &Agents{servers: servers, ctx: ctx, cancel: cancel}
}

// Add starts a node's agent. Like a real one, it begins with any server, and takes differences of its settings.
func (a *Agents) Add(config *tls.Config) {
	transport := &http.Transport{TLSClientConfig: config}
	first := rand.IntN(len(a.servers))
	for _, path := range []string{settingsPath, namesPath} {
		f := &feed{agents: a, transport: transport, path: path, server: first}
		a.update(func(s *AgentStatus) { s.Unserved++ })
		a.running.Go(func() { f.follow(a.ctx) })
	}
}

// Close stops all agents.
func (a *Agents) Close() {
	a.cancel()
	a.running.Wait()
}

// Status returns the present state.
func (a *Agents) Status() AgentStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status
}

func (a *Agents) update(f func(*AgentStatus)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(&a.status)
}

// feed is a request that an agent repeats.
type feed struct {
	agents    *Agents
	transport *http.Transport
	path      string
	server    int
	etag      string
	served    bool
}

// follow pauses only when all servers have failed.
func (f *feed) follow(ctx context.Context) {
	delay, failures := minRetryDelay, 0
	for ctx.Err() == nil {
		err := f.request(ctx)
		if f.served {
			delay = minRetryDelay
			failures = 0
		}
		if err == nil {
			continue
		}
		f.record(err)
		f.server = (f.server + 1) % len(f.agents.servers)
		// A real agent keeps its tag for the next server. Without one, the response shows at once that it is served.
		f.etag = ""
		if failures++; failures%len(f.agents.servers) == 0 {
			pause.For(ctx, delay)
			delay = min(2*delay, maxRetryDelay)
		}
	}
}

// record notes a failure, or for nil a response.
func (f *feed) record(err error) {
	f.agents.update(func(s *AgentStatus) {
		if !f.served {
			s.Unserved--
		}
		if err != nil {
			s.Unserved++
			s.Err = err
		}
	})
	f.served = err == nil
}

func (f *feed) request(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+f.agents.servers[f.server]+f.path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("If-None-Match", f.etag)
	request.Header.Set("Kvnet-Difference", "zstd")
	response, err := f.transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotModified {
		return nil
	}
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 200)) // the status is an error without it too
		return fmt.Errorf("GET %s: %s: %q", f.path, response.Status, reason)
	}
	f.record(nil)
	f.etag = response.Header.Get("ETag")
	count := func(size int) {
		f.agents.update(func(s *AgentStatus) {
			s.Bytes += size
			s.Received = time.Now()
		})
	}
	if f.path == settingsPath { // its header is larger than a difference
		whole, err := httputil.DumpResponse(response, true)
		count(len(whole))
		return err
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		if size := len(lines.Bytes()); size > len(keepalive) {
			count(size)
		}
	}
	return lines.Err()
}
