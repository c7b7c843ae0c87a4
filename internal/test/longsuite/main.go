// Command longsuite is "make test-long": one list of all tests, with one record of their results.
//
// It runs the tests that have not passed with today's inputs: those that have failed, and then those whose last pass is
// oldest. It succeeds only if all have passed, or with -for if none has failed. Run it in the module's root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"
)

type options struct {
	packages, shipped []string // patterns
	stack             string
	limit             time.Duration
	jobs              int
}

func main() {
	var o options
	flag.DurationVar(&o.limit, "for", 0, "stop after this time, and fail only for a failure")
	flag.IntVar(&o.jobs, "jobs", runtime.NumCPU(), "how many tests run at once on the real clock, and how many on a virtual one")
	flag.StringVar(&o.stack, "stack", "", "the versions of the kernels and of Open vSwitch, which are an input of all tests")
	shipped := flag.String("shipped", "", "the packages for the shipped stack: their labs run only there, and their other short tests there too")
	flag.Parse()
	o.packages, o.shipped = flag.Args(), strings.Fields(*shipped)
	if len(o.packages) == 0 || o.limit < 0 || o.jobs < 1 {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

var errTimeIsUp = errors.New("the time is up")

func run(ctx context.Context, o options) error {
	if o.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.limit, errTimeIsUp)
		defer cancel()
	}
	record, err := openRecord()
	if err != nil {
		return err
	}
	defer record.Close()
	tree, err := readTree(context.WithoutCancel(ctx), o)
	if err != nil {
		return err
	}

	s := &suite{tree: tree, record: record}
	if err := s.runAll(ctx, o.jobs); err != nil && !errors.Is(err, errTimeIsUp) {
		return fmt.Errorf("stopped, and the results so far are kept: %w", err)
	}
	left, err := s.report(os.Stdout)
	if err == nil && left > 0 && o.limit == 0 {
		err = fmt.Errorf("%d tests have not run", left)
	}
	return err
}
