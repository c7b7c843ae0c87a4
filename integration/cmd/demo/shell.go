package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/netns"
)

// patience is how long a command may take to print what is expected. It is generous for the sake of busy machines.
const patience = time.Minute

// shell runs command lines on one machine of the lab, exactly as it prints them.
type shell struct {
	*demo
	name string // in the prompt
	ns   *netns.NS
}

// run runs a command once. It must succeed, and its output must match every regular expression in want.
func (s shell) run(ctx context.Context, command string, want ...string) (out string) {
	s.do(func() (err error) {
		out, err = s.output(ctx, command, want)
		s.show(command, out, err)
		return err
	})
	return out
}

// retry is run for a command whose result takes a moment to become true. It prints the last attempt.
func (s shell) retry(ctx context.Context, command string, want ...string) {
	s.do(func() error {
		var out string
		err := cluster.Await(ctx, patience, "the expected output", func() (err error) {
			out, err = s.output(ctx, command, want)
			return err
		})
		s.show(command, out, err)
		return err
	})
}

func (s shell) output(ctx context.Context, command string, want []string) (string, error) {
	cmd := s.ns.Command(ctx, "bash", "-euo", "pipefail", "-c", command)
	cmd.Dir, cmd.WaitDelay = s.lab.Dir, time.Second
	// The user's proxies and kvnet settings do not apply in the lab.
	cmd.Env = []string{
		"PATH=" + filepath.Join(s.lab.Dir, "bin") + ":" + os.Getenv("PATH"), "HOME=" + s.lab.Dir,
		"OVS_RUNDIR=" + filepath.Join(s.lab.Dir, s.name), "KVNET_PASSWORD=rocks",
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("the command above: %w", err)
	}
	for _, pattern := range want {
		if !regexp.MustCompile(pattern).Match(out) {
			return string(out), fmt.Errorf("the output above does not match %q", pattern)
		}
	}
	return string(out), nil
}

func (s shell) show(command, out string, err error) {
	if s.quiet && err == nil {
		return
	}
	fmt.Printf("   %s$ %s\n", s.name, strings.ReplaceAll(command, "\n", "\n       "))
	for line := range strings.Lines(out) {
		fmt.Printf("   %s\n", strings.TrimRight(line, " \n"))
	}
}

// do calls f unless something has failed already, so that the steps read like a script.
func (d *demo) do(f func() error) {
	if d.err == nil {
		d.err = f()
	}
}

// details runs f, and prints its steps and commands only with -verbose.
func (d *demo) details(f func()) {
	was := d.quiet
	d.quiet = !d.verbose
	f()
	d.quiet = was
}

func (d *demo) step(title string) {
	if d.err == nil && !d.quiet {
		d.Say(title, "")
	}
}

// note prints a remark between commands.
func (d *demo) note(format string, args ...any) {
	if d.err == nil && !d.quiet {
		fmt.Printf("   # "+format+"\n", args...)
	}
}
