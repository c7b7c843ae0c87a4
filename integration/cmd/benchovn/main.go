// Command benchovn measures kvnet and OVN on the same topology, and prints the comparison of
// docs/develop/benchmarks.md. It also compares IPv6 with IPv4, and kvnet with an earlier binary.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvnet/integration/cmd/benchovn/internal/measure"
	"kvnet/integration/cmd/benchovn/internal/report"
	"kvnet/internal/test/testns"
)

// sizes is a flag with comma-separated numbers.
type sizes []int

func (s *sizes) String() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint([]int(*s)), "[]"), " ", ",")
}

func (s *sizes) Set(text string) error {
	*s = nil
	for field := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(field)
		if err != nil {
			return fmt.Errorf("%q is not a number", field)
		}
		*s = append(*s, n)
	}
	return nil
}

func main() {
	testns.Enter()
	c := measure.Config{Networks: []int{10, 500}, Ports: []int{2000}, Progress: os.Stderr}
	flag.StringVar(&c.Binary, "binary", "bin/kvnet", "the kvnet binary to measure")
	flag.Func("earlier", "the kvnet binary that the part 'earlier' compares with", func(path string) (err error) {
		c.Earlier, err = filepath.Abs(path)
		return err
	})
	flag.Var((*sizes)(&c.Networks), "networks", "numbers of networks, ascending")
	flag.Var((*sizes)(&c.Ports), "ports", "numbers of ports in one security group, ascending")
	flag.StringVar(&c.Path, "path", "", "measure only the paths with this text in their name")
	flag.StringVar(&c.Measure, "measure", "", "take only the measurements with this text in their name, such as 'new port'")
	flag.IntVar(&c.Samples, "samples", 5, "samples of each change; three times as many where there is a goal")
	flag.IntVar(&c.Rounds, "rounds", 60, "rounds of each measurement of traffic")
	flag.BoolVar(&c.IPv6Tunnels, "ipv6-tunnels", false, "give both sides tunnels over IPv6, with UDP checksums")
	flag.StringVar(&c.DumpDir, "dump", "", "a directory for the megaflows of each path")
	only := flag.String("only", strings.Join(measure.Parts, ","), "the parts to measure; there are also peers, distributed and stateless, for the kernel datapath, and ipv6 and earlier, which need no OVN")
	timeout := flag.Duration("timeout", time.Hour, "give up after this time")
	flag.Parse()
	c.Parts = strings.Split(*only, ",")
	if err := run(c, *timeout); err != nil {
		fmt.Fprintf(os.Stderr, "The benchmark failed: %v\n", err)
		os.Exit(1)
	}
}

func run(c measure.Config, timeout time.Duration) (err error) {
	if flag.NArg() > 0 {
		return errors.New("it takes only flags: see -help")
	}
	if err := c.Validate(); err != nil {
		return err
	}
	if c.Binary, err = filepath.Abs(c.Binary); err != nil {
		return fmt.Errorf("find the binary: %w", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	began := time.Now()
	var r report.Report
	// A failed run still prints what it has measured.
	err = measure.Run(ctx, c, &r)
	fmt.Print(r.Markdown())
	fmt.Printf("The run took %s on %d processors.\n", time.Since(began).Round(time.Second), runtime.NumCPU())
	return err
}
