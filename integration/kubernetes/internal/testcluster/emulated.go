package testcluster

import (
	"context"
	"flag"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kvnet/integration/internal/qemu"
	"kvnet/internal/pause"
	"kvnet/internal/test/testenv"
)

var emulation = flag.Bool("qemu-nodes", false, "run the tests whose nodes are emulated machines")

// emulated reports whether the nodes are machines in QEMU. The test cannot enter their namespaces, so NodeNS, StartPod
// and StartGuest do not work.
func (c *Cluster) emulated() bool { return strings.HasPrefix(c.Nodes[0], "bare-qemu") }

// allowForEmulation lengthens the test's waits, which pass in real time.
func allowForEmulation(t testing.TB) {
	t.Helper()
	if !*emulation && *existing == "" {
		testenv.SkipUntilRelease(t, "make test-release PARTS=qemu")
	}
	const slower = 10
	Limit *= slower
	commandLimit *= slower
	t.Cleanup(func() {
		Limit /= slower
		commandLimit /= slower
	})
}

func (c *Cluster) machine(node string) *qemu.Process {
	return &qemu.Process{Dir: filepath.Join(c.Dir, node), Timeout: time.Minute}
}

// runMachines lets the nodes run until the test ends. An idle one would take most of a processor.
func (c *Cluster) runMachines(t testing.TB) {
	setPaused := func(paused bool) {
		for _, node := range c.Nodes {
			if err := c.machine(node).SetPaused(paused); err != nil {
				t.Errorf("%s: %v", node, err)
			}
		}
	}
	setPaused(false)
	ctx, cancel := context.WithCancel(context.Background()) // cleanups need the nodes too
	var pacer sync.WaitGroup
	pacer.Go(func() { c.paceServer(ctx) })
	t.Cleanup(func() {
		cancel()
		pacer.Wait()
		setPaused(true)
	})
}

// paceServer pauses the first node, which runs the server, while its clock gains on another's. A busy node's clock is
// many times slower than an idle one's, so the server would take a restart of two seconds for one of half a minute.
// No other node is paused, because the server would take that for dead.
func (c *Cluster) paceServer(ctx context.Context) {
	const (
		interval = 100 * time.Millisecond
		maxLead  = 300 * time.Millisecond
	)
	server := c.machine(c.Nodes[0])
	// leastOffsets are the least that the server's clock has been ahead of each node's since both have booted.
	leastOffsets := map[string]time.Duration{}
	paused := false
	for pause.For(ctx, interval) {
		now, serverErr := server.Uptime()
		ahead := false
		for _, node := range c.Nodes[1:] {
			uptime, err := c.machine(node).Uptime()
			if err != nil || serverErr != nil { // one has no power
				delete(leastOffsets, node)
				continue
			}
			offset := now - uptime
			if least, known := leastOffsets[node]; !known || offset < least {
				leastOffsets[node] = offset
			}
			ahead = ahead || offset-leastOffsets[node] > maxLead
		}
		if ahead != paused && server.SetPaused(ahead) == nil {
			paused = ahead
		}
	}
}
