// Command lab runs a command beside kvnet servers with an empty store, and hosts with real
// switches, all in network namespaces of their own. UI_LAB_URL is the address of the routes in
// routes.go, through which the command reaches the servers and changes the lab. UI_LAB_BINARY is kvnet.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/internal/test/testns"
)

const timeLimit = 30 * time.Minute

func main() {
	testns.Enter()
	binary := flag.String("binary", "bin/kvnet", "the kvnet `program`")
	serverCount := flag.Int("servers", 3, "the number of servers")
	flag.Parse()
	if err := run(*binary, *serverCount, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(binary string, serverCount int, command []string) (err error) {
	if len(command) == 0 || serverCount < 1 {
		return errors.New("usage: lab [-binary FILE] [-servers N] COMMAND [ARGUMENT]…")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()

	if binary, err = filepath.Abs(binary); err != nil {
		return fmt.Errorf("find the binary: %w", err)
	}
	hosts := lab.BareConfig{Gateways: 2, Workers: 2}
	bed, err := testbed.NewBare(ctx, hosts, server.Config{Binary: binary, SecurityGroups: server.Default}, serverCount)
	if err != nil {
		return fmt.Errorf("build the lab: %w", err)
	}
	defer func() { err = errors.Join(err, bed.Close()) }()
	front := httptest.NewServer(routes(bed.Bare, bed.Servers))
	defer front.Close()
	defer front.CloseClientConnections() // event streams do not end by themselves

	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "UI_LAB_URL="+front.URL, "UI_LAB_BINARY="+binary)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", command[0], err)
	}
	return nil
}
