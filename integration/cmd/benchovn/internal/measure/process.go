package measure

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/netns"
)

// process is a process id.
type process int

func (p process) file(name string) string { return fmt.Sprintf("/proc/%d/%s", p, name) }

// cpuTime is the total CPU time of processes.
func cpuTime(processes ...process) (sum time.Duration, err error) {
	for _, p := range processes {
		var t unix.Timespec
		// This is the clock that clock_getcpuclockid(3) returns.
		if err := unix.ClockGettime(^int32(p)<<3|2, &t); err != nil {
			return 0, fmt.Errorf("read the CPU time of process %d: %w", p, err)
		}
		sum += time.Duration(t.Nano())
	}
	return sum, nil
}

// cost runs f, and returns the time that it took and the CPU time that processes used meanwhile.
func cost(processes []process, f func() error) (elapsed, cpu time.Duration, err error) {
	before, err := cpuTime(processes...)
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := f(); err != nil {
		return 0, 0, err
	}
	elapsed = time.Since(began)
	after, err := cpuTime(processes...)
	return elapsed, after - before, err
}

// memoryKind is a line of smaps_rollup. Both count shared pages once.
type memoryKind string

const (
	allMemory memoryKind = "Pss:"
	// anonymousMemory leaves out the pages of programs and files, which the kernel can reclaim.
	anonymousMemory memoryKind = "Pss_Anon:"
)

// memoryMiB is the total memory of processes.
func memoryMiB(kind memoryKind, processes ...process) (sum float64, err error) {
	for _, p := range processes {
		kib, err := readNumber(p.file("smaps_rollup"), string(kind))
		if err != nil {
			return 0, err
		}
		sum += kib / 1024
	}
	return sum, nil
}

// busy reports whether a thread runs, or waits for a CPU or the disk.
func (p process) busy() bool {
	threads, _ := filepath.Glob(p.file("task/*/stat")) // the pattern is valid
	return slices.ContainsFunc(threads, func(file string) bool {
		stat, err := os.ReadFile(file) // fails if the thread has ended
		return err == nil && (bytes.Contains(stat, []byte(") R ")) || bytes.Contains(stat, []byte(") D ")))
	})
}

// processesIn lists the processes of a namespace by program name.
func processesIn(ctx context.Context, ns *netns.NS) (map[string][]process, error) {
	out, err := exec.CommandContext(ctx, "ip", "netns", "pids", ns.Name).Output()
	if err != nil {
		return nil, fmt.Errorf("list the processes of %s: %w", ns.Name, err)
	}
	found := map[string][]process{}
	for field := range strings.FieldsSeq(string(out)) {
		pid, err := strconv.Atoi(field)
		if err != nil {
			return nil, fmt.Errorf("list the processes of %s: %w", ns.Name, err)
		}
		if pid == os.Getpid() { // its main thread may be visiting
			continue
		}
		name, err := os.ReadFile(process(pid).file("comm"))
		if err != nil {
			return nil, err
		}
		program := strings.TrimSpace(string(name))
		found[program] = append(found[program], process(pid))
	}
	return found, nil
}

// findProcesses finds the switches and the controllers: everything on the server, and
// ovn-controller on the nodes. The nodes' own databases count as neither.
func (s *site) findProcesses(ctx context.Context) error {
	found, err := processesIn(ctx, s.ServerNS)
	if err != nil {
		return err
	}
	s.controllers, s.switches = slices.Concat(slices.Collect(maps.Values(found))...), map[string]process{}
	for _, n := range s.nodes {
		if found, err = processesIn(ctx, n.NS); err != nil {
			return err
		}
		if len(found["ovs-vswitchd"]) != 1 {
			return fmt.Errorf("%s runs %v, want one ovs-vswitchd", n.Name, found)
		}
		s.switches[n.Name] = found["ovs-vswitchd"][0]
		s.controllers = append(s.controllers, found["ovn-controller"]...)
	}
	return nil
}

func (s *site) allSwitches() []process { return slices.Collect(maps.Values(s.switches)) }

func (s *site) allProcesses() []process { return append(s.allSwitches(), s.controllers...) }

// idlePolls is the number of polls in which waitIdle looks for work.
const idlePolls = 20

// waitIdle waits until the controllers and switches have finished their work: in half of the recent
// polls, none of them was busy. Unlike a limit on CPU time, this also holds on a loaded machine.
func (s *site) waitIdle(ctx context.Context) error {
	var busy []int
	for sum := 0; len(busy) < idlePolls || sum > idlePolls/2; {
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("wait until the controllers and switches are idle: %w", err)
		}
		now := 0
		if slices.ContainsFunc(s.allProcesses(), process.busy) {
			now = 1
		}
		busy, sum = append(busy, now), sum+now
		if len(busy) > idlePolls {
			busy, sum = busy[1:], sum-busy[0]
		}
	}
	return nil
}
