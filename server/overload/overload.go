// Package overload tells kvnet check whether a server lacks CPU, was paused, has a slow disk, or sees frequent elections.
package overload

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/internal/pause"
	"kvnet/northbound/api"
)

// The thresholds apply to the last ten minutes. The chart's alerts have the same.
const (
	minutes = 10
	// manyElections is more than a rolling restart of three servers causes.
	manyElections = 5
	longStall     = 10 * time.Second
	// A disk is slow if manySlowSyncs, and a tenth of all, take longer than slowSync, which is a bucket of etcd's histogram.
	slowSync      = 128 * time.Millisecond
	manySlowSyncs = 10
)

// Counters only grow.
type Counters struct {
	Term             uint32
	Stalled, Paused  time.Duration
	Syncs, SlowSyncs uint64
}

// Syncs returns how often the embedded etcd has synced its log, and how often that was slow.
func Syncs() (all, slow uint64) {
	families, _ := prometheus.DefaultGatherer.Gather() // a failing collector does not affect the others
	for _, family := range families {
		if family.GetName() != "etcd_disk_wal_fsync_duration_seconds" {
			continue
		}
		histogram := family.GetMetric()[0].GetHistogram()
		all = histogram.GetSampleCount()
		for _, bucket := range histogram.GetBucket() {
			if bucket.GetUpperBound() >= slowSync.Seconds() {
				return all, all - bucket.GetCumulativeCount()
			}
		}
	}
	return all, 0
}

// History remembers the counters of each of the last minutes.
type History struct {
	Read func() Counters

	mu      sync.Mutex
	samples []Counters
}

// Run samples the counters until ctx ends.
func (h *History) Run(ctx context.Context) {
	for running := true; running; running = pause.For(ctx, time.Minute) {
		now := h.Read()
		h.mu.Lock()
		h.samples = append(h.samples[max(len(h.samples)+1-minutes, 0):], now)
		h.mu.Unlock()
	}
}

// Findings returns those about a server. All servers report the same elections.
func (h *History) Findings(subject string) (own, elections []api.Finding) {
	h.mu.Lock()
	samples := h.samples
	h.mu.Unlock()
	if len(samples) == 0 {
		return nil, nil
	}
	then := samples[0]
	now := h.Read()
	if stalled := now.Stalled - then.Stalled; stalled >= longStall {
		own = append(own, warning(subject, fmt.Sprintf("it has waited %s for the CPU", stalled.Round(time.Second)),
			"raise the chart's servers.resources.requests.cpu to 1 or more and set no CPU limit, or raise CPUWeight in its systemd unit"))
	}
	if paused := now.Paused - then.Paused; paused > 0 {
		own = append(own, warning(subject, fmt.Sprintf("it was paused or suspended for %s", paused.Round(time.Second)),
			"look for a snapshot or migration of its machine, a frozen container, or heavy swapping; with three servers, another one takes over meanwhile"))
	}
	all := now.Syncs - then.Syncs
	if slow := now.SlowSyncs - then.SlowSyncs; slow >= max(manySlowSyncs, all/10) {
		own = append(own, warning(subject, fmt.Sprintf("its disk has taken over %s for %d of %d syncs", slowSync, slow, all),
			"put --data-dir (chart: servers.dataDir) on a disk that VMs do not use; if writes fail meanwhile, raise --store-election-timeout to 5s on all servers"))
	}
	if now.Term >= then.Term+manyElections {
		elections = append(elections, warning("the cluster", fmt.Sprintf("it has held %d elections", now.Term-then.Term),
			"unless servers were restarted, check the network between them, use --gossip-preset lan, and raise the chart's servers.resources.requests.cpu"))
	}
	return own, elections
}

func warning(subject, found, remedy string) api.Finding {
	return api.Finding{
		Severity: api.SeverityWarning, Check: "overload", Subject: subject,
		Found: fmt.Sprintf("%s in the last %d minutes", found, minutes), Affects: "the speed of changes and failovers", Cure: remedy,
	}
}
