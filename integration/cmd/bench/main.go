// Command bench measures kvnet and prints the figures of docs/develop/benchmarks.md, as
// ratios within one run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"kvnet/integration/bench"
	"kvnet/internal/test/testns"
)

// limit is the time after which the measurement gives up. Cases w and x get more.
const limit = 30 * time.Minute

const cases = `
Cases:
  a        rule installation, against ovs-ofctl
  b        a load balancer's update, from the request to the switch's commit
  c, j     the latency and the throughput of POST, against etcd
  d        startup and restart
  e        a server's memory, idle and for each rule
  f        one port's change among 100,000, against that among 1,000
  g        a leader's failover
  h, i     GET of one network, and of lists
  k, l, m  a new node, a new tunnel network, and a port's move
  n        a simulated fleet
  o        DHCP for 1,000 VMs at once
  p        the rules of 1,000 VMs whose group opens 10 port ranges to itself
  q        one network on all workers
  r        fleets of up to 1,000 workers without routers
  s        the CPU time of writes that take an object to each limit
  t        the CPU time of 10,000 ports of one group, against 1,000
  u        a fleet of routed tenants, with its restart and takeover
  v        another tenant's new port while a VM of a 500-VM team starts
  w        whether the heap grows while tenants and workers are replaced; the first 16,384 changes fill the event history
  x        every route, command and page, in a site of 10 workers and in ten copies of it
`

func main() {
	testns.Enter()
	binary := flag.String("binary", "bin/kvnet", "the kvnet binary to measure")
	only := flag.String("only", strings.TrimSuffix(bench.Parts, "ruwx"), "letters of the cases to measure; r, u, w and x are the slowest")
	child := flag.Bool("child", false, "measure what the arguments say in this process and print it as JSON (used by this program)")
	b := &bench.Bench{Out: os.Stdout}
	flag.StringVar(&b.Earlier, "earlier", "", "the `path` of an earlier kvnet binary to compare with in case u")
	flag.IntVar(&b.Workers, "workers", 0, "simulated workers of cases q and u (default 50), and v and x (default 100)")
	flag.IntVar(&b.Gateways, "gateways", 0, "workers of case u that are also gateways on the node egress; all workers then have agents (default: two dedicated gateways, no agents)")
	flag.IntVar(&b.Ports, "ports", bench.DefaultPorts, "ports of case q")
	flag.StringVar(&b.Profiles, "profiles", "", "`directory` for the servers' CPU and heap profiles in cases q, r, t, u, v, w and x")
	flag.DurationVar(&b.Churn, "churn", time.Hour, "duration of case w, in whole minutes")
	flag.StringVar(&b.Operations, "operations", "", "in case x, measure only the operations whose names match this `regexp`")
	flag.Usage = func() {
		flag.PrintDefaults()
		fmt.Fprint(flag.CommandLine.Output(), cases)
	}
	flag.Parse()
	if err := run(b, *binary, *only, *child, flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "The benchmark failed: %v\n", err)
		os.Exit(1)
	}
}

func run(b *bench.Bench, binary, only string, child bool, args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	timeout := limit
	if strings.Contains(only, "w") {
		timeout += b.Churn
	}
	if strings.Contains(only, "x") || b.Earlier != "" {
		timeout += limit
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if child {
		return bench.RunChild(ctx, os.Stdout, args)
	}
	if unknown := strings.Trim(only, bench.Parts); unknown != "" || len(args) > 0 || b.Churn < time.Minute {
		return fmt.Errorf("usage: bench [-binary file] [-earlier file] [-only letters of %s] [-workers n] [-gateways n] [-ports n] [-profiles directory] [-churn 1m or more] [-operations regexp]", bench.Parts)
	}
	if b.Gateways != 0 && !strings.Contains(only, "u") {
		return errors.New("-gateways has no effect without case u: add -only u")
	}
	binary, err := filepath.Abs(binary)
	if err != nil {
		return fmt.Errorf("find the binary: %w", err)
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	b.Binary = binary
	b.Child = func(ctx context.Context, args ...string) *exec.Cmd {
		return exec.CommandContext(ctx, self, append([]string{"-child"}, args...)...)
	}
	began, before := time.Now(), load()
	if err := b.Run(ctx, only); err != nil {
		return err
	}
	fmt.Printf("It took %s on %d processors; load average %s before, %s after.\n", time.Since(began).Round(time.Second), runtime.NumCPU(), before, load())
	return nil
}

// load is the machine's load average over a minute: with more than what is
// measured running, times are longer and ratios shift.
func load() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	first, _, _ := strings.Cut(string(text), " ")
	return first
}
