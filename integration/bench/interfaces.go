package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Case x measures every route, command and page in the usual site, and in a large one that consists of copies of it.
const (
	largeSiteWorkers = 10 * usualWorkers
	// chartMemoryLimit is the GOMEMLIMIT that follows from the chart's 2 GiB.
	chartMemoryLimit = "1740MiB"
	// An operation is repeated so often, unless that takes longer than roundsTime.
	maxRounds  = 15
	roundsTime = time.Second
	// leastCPU is what a cheaper operation counts as. Below it, the server's timers and cold caches would decide the ratio.
	leastCPU = time.Millisecond
)

// scope is what an operation is about, which says how much more it may cost in the large site.
type scope string

const (
	oneObject  scope = "one" // or one tenant
	allObjects scope = "all"
)

// goal is the highest acceptable ratio of the CPU times.
func (s scope) goal(copies int) float64 {
	if s == oneObject {
		return 2
	}
	return max(2, 1.2*float64(copies))
}

// operation is a job of a user. It leaves the site as it was.
type operation struct {
	name  string
	scope scope
	steps []step
}

// expense is what one round of an operation has cost.
type expense struct {
	serverCPU, commandCPU   time.Duration
	allocated               float64 // bytes, by the server
	serverPeak, commandPeak int64   // bytes of resident memory
	err                     error
}

func (e expense) cpu() time.Duration { return max(e.serverCPU+e.commandCPU, leastCPU) }

// comparison is an operation with its cost in both sites.
type comparison struct {
	operation
	usual, large expense
}

func (c comparison) ratio() float64 { return over(c.large.cpu(), c.usual.cpu()) }

func (b *Bench) measureInterfaces(ctx context.Context) ([]figure, error) {
	workers := cmp.Or(b.Workers, largeSiteWorkers)
	if workers%usualWorkers != 0 {
		return nil, fmt.Errorf("%d workers: case x needs a multiple of %d", workers, usualWorkers)
	}
	filter, err := regexp.Compile(b.Operations)
	if err != nil {
		return nil, fmt.Errorf("the filter for operations: %w", err)
	}
	selected := slices.DeleteFunc(operations(), func(o operation) bool { return !filter.MatchString(o.name) })
	if len(selected) == 0 {
		return nil, fmt.Errorf("no operation matches %q", b.Operations)
	}
	usual, err := b.measureSite(ctx, 1, selected)
	large, copies := usual, workers/usualWorkers
	if err == nil && copies > 1 {
		large, err = b.measureSite(ctx, copies, selected)
	}
	var rows []comparison
	for i := range min(len(usual), len(large)) {
		rows = append(rows, comparison{selected[i], usual[i], large[i]})
		if failure := cmp.Or(usual[i].err, large[i].err); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", selected[i].name, failure))
		}
	}
	title := fmt.Sprintf("each operation with %d workers / with %d, the furthest from its goal first:", usualWorkers, workers)
	return []figure{{part: "x", ratio: title, details: comparisonTable(rows, copies)}}, err
}

func comparisonTable(rows []comparison, copies int) []string {
	rows = slices.DeleteFunc(rows, func(c comparison) bool { return c.usual.err != nil || c.large.err != nil })
	slices.SortStableFunc(rows, func(a, b comparison) int {
		return cmp.Compare(b.ratio()/b.scope.goal(copies), a.ratio()/a.scope.goal(copies))
	})
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CPU ratio\tgoal\tserver CPU\tcommand CPU\tMB allocated\tserver peak MiB\tcommand peak MiB\toperation")
	for _, c := range rows {
		commandCPU, commandPeak := "", ""
		if c.large.commandCPU > 0 {
			commandCPU = short(c.usual.commandCPU) + " / " + short(c.large.commandCPU)
			commandPeak = fmt.Sprint(c.usual.commandPeak>>20, " / ", c.large.commandPeak>>20)
		}
		fmt.Fprintf(table, "%.1f\t%.0f\t%s / %s\t%s\t%.1f / %.1f\t%d / %d\t%s\t%s\n", c.ratio(), c.scope.goal(copies),
			short(c.usual.serverCPU), short(c.large.serverCPU), commandCPU, c.usual.allocated/1e6, c.large.allocated/1e6,
			c.usual.serverPeak>>20, c.large.serverPeak>>20, commandPeak, c.name)
	}
	_ = table.Flush() // it writes to memory
	return strings.Split(strings.TrimSpace(text.String()), "\n")
}

// measureSite returns the expenses that it has got, even with an error.
func (b *Bench) measureSite(ctx context.Context, copies int, selected []operation) (all []expense, err error) {
	err = b.withSite(func(s *site) error {
		m := &meter{userSite: &userSite{site: s, copies: copies}}
		if err := m.build(ctx); err != nil {
			return err
		}
		if err := m.calibrate(ctx); err != nil {
			return err
		}
		for _, o := range selected {
			e, err := m.measure(ctx, o)
			if err != nil {
				return fmt.Errorf("measure %s: %w", o.name, err)
			}
			all = append(all, e)
			if e.err != nil {
				s.report("%s failed: %v", o.name, e.err)
			} else if e.cpu() > time.Second/2 {
				s.report("%s: %s of CPU, %.0f MB, peaks of %d and %d MiB", o.name, short(e.cpu()), e.allocated/1e6, e.serverPeak>>20, e.commandPeak>>20)
			}
		}
		return nil
	})
	return all, err
}

// meter measures operations, less what the server uses anyway.
type meter struct {
	*userSite
	idleCPU       float64 // seconds in a second
	idleAllocated float64 // bytes in a second
	scrape        float64 // bytes that reading the allocations allocates
	collectAt     float64 // the total of allocated bytes from which a garbage collection is near
}

func (m *meter) allocated(ctx context.Context) (float64, error) {
	return metricOf(ctx, m.leader, "go_memstats_alloc_bytes_total")
}

// collectIfDue collects the server's garbage early, so that no operation pays for that of the earlier ones. In the large site,
// one collection outlasts all rounds of a small operation. It returns the bytes that the server has allocated so far.
func (m *meter) collectIfDue(ctx context.Context) (float64, error) {
	if total, err := m.allocated(ctx); err != nil || total < m.collectAt {
		return total, err
	}
	live, err := m.liveHeap(ctx, "x", m.leader)
	if err != nil {
		return 0, err
	}
	total, err := m.allocated(ctx)
	m.collectAt = total + live/3 // the runtime lets the heap double
	return total, err
}

func (m *meter) calibrate(ctx context.Context) error {
	if _, err := m.collectIfDue(ctx); err != nil {
		return err
	}
	first, firstErr := m.allocated(ctx)
	second, secondErr := m.allocated(ctx)
	m.scrape = second - first
	began := time.Now()
	before, beforeErr := cpuTimeOf(m.leader)
	pauseErr := pause(ctx, settleTime)
	after, afterErr := cpuTimeOf(m.leader)
	m.idleCPU = over(after-before, time.Since(began))
	third, thirdErr := m.allocated(ctx)
	m.idleAllocated = max(0, third-second-m.scrape) / time.Since(began).Seconds()
	m.report("an idle second takes %.1f ms of CPU and %.1f MB, and a scrape %.1f MB", m.idleCPU*1e3, m.idleAllocated/1e6, m.scrape/1e6)
	return errors.Join(firstErr, secondErr, beforeErr, pauseErr, afterErr, thirdErr)
}

// measure returns the median CPU times of some rounds, their mean allocations and their peaks. A failure of the operation is in the result.
func (m *meter) measure(ctx context.Context, o operation) (e expense, err error) {
	before, err := m.collectIfDue(ctx)
	if err != nil {
		return e, err
	}
	const resetPeak = "5" // see proc_pid_clear_refs(5)
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", m.leader.PID()), []byte(resetPeak), 0); err != nil {
		return e, err
	}
	name := fmt.Sprintf("x%d-%s", m.copies, strings.Trim(notInFileNames.ReplaceAllString(o.name, "-"), "-"))
	var server, command times
	m.commandPeak = 0
	err = m.profiled(ctx, name, m.servers, func() error {
		began := time.Now()
		for e.err == nil && len(server) < maxRounds && (server == nil || time.Since(began) < roundsTime) {
			var cpu time.Duration
			cpu, e.err = m.round(ctx, o)
			server, command = append(server, cpu), append(command, m.commandCPU)
		}
		after, err := m.allocated(ctx)
		e.allocated = max(0, after-before-m.scrape-m.idleAllocated*time.Since(began).Seconds()) / float64(len(server))
		return err
	})
	if err != nil {
		return e, err
	}
	e.serverCPU, e.commandCPU, e.commandPeak = server.median(), command.median(), m.commandPeak
	e.serverPeak, err = peakOf(m.leader.PID())
	return e, err
}

var notInFileNames = regexp.MustCompile(`\W+`)

// round runs an operation once, and returns the server's CPU time.
func (m *meter) round(ctx context.Context, o operation) (time.Duration, error) {
	m.commandCPU = 0
	began := time.Now()
	before, err := cpuTimeOf(m.leader)
	if err != nil {
		return 0, err
	}
	if err := m.run(ctx, o.steps...); err != nil {
		return 0, err
	}
	after, err := cpuTimeOf(m.leader)
	idle := time.Duration(m.idleCPU * float64(time.Since(began)))
	// In a short round, the server's timers may not have fired at all.
	if time.Since(began) < quietTime {
		idle = 0
	}
	return max(0, after-before-idle), err
}
