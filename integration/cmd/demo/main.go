// Command demo shows kvnet at work on one machine: it builds a lab of namespaces and real switches, types what a user
// would type, checks every answer, and removes the lab. With -keep it waits for an interrupt first, so that one can use
// REST and the status page.
package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"kvnet/integration/cmd/internal/stage"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/internal/test/testns"
)

// demo is what has been built so far.
type demo struct {
	stage.Stage
	lab                  *lab.Bare
	server               *server.Server
	admin, ext, vm1, vm2 shell

	verbose bool
	quiet   bool  // only a command that fails is printed
	err     error // the first failure; nothing runs after it
}

func main() {
	d := &demo{}
	flag.BoolVar(&d.verbose, "verbose", false, "print every step and command")
	keep := flag.Bool("keep", false, "keep the lab running, and forward a loopback port of this machine to its server")
	port := flag.Uint("port", 8181, "the `port` for -keep")
	flag.Parse()
	var listener net.Listener
	if *keep {
		var err error
		if listener, err = listenOnMachine(*port); err != nil {
			fmt.Fprintf(os.Stderr, "The demo cannot open its port: %v\nChoose another one: make demo KEEP=1 PORT=8282\n", err)
			os.Exit(1)
		}
	}
	testns.Enter()
	d.Main(func(binary string) []func(context.Context) error {
		steps := []func(context.Context) error{func(ctx context.Context) error { return d.build(ctx, binary) }, d.play}
		if *keep {
			steps = append(steps, func(ctx context.Context) error {
				return d.keepRunning(ctx, listener, filepath.Join(filepath.Dir(binary), "lab"))
			})
		}
		return steps
	}, d.close)
}
