package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// listenerVariable tells the program, once it has restarted in its own network namespace, which file
// descriptor is its listener in the machine's.
const listenerVariable = "DEMO_LISTENER"

// listenOnMachine listens on the machine's loopback address. It must be called before testns.Enter,
// which restarts the program: the first call opens the socket, and the second one inherits it.
func listenOnMachine(port uint) (net.Listener, error) {
	if fd, err := strconv.Atoi(os.Getenv(listenerVariable)); err == nil {
		inherited := os.NewFile(uintptr(fd), "listener")
		defer inherited.Close() // so that the switches do not inherit it
		return net.FileListener(inherited)
	}
	// Only loopback, because the demo's server accepts the default accounts.
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)})
	if err != nil {
		return nil, err
	}
	raw, err := listener.SyscallConn()
	if err != nil {
		return nil, err
	}
	var inheritErr error
	err = raw.Control(func(fd uintptr) {
		_, clearErr := unix.FcntlInt(fd, unix.F_SETFD, 0) // clears close-on-exec
		inheritErr = errors.Join(clearErr, os.Setenv(listenerVariable, fmt.Sprint(fd)))
	})
	return listener, errors.Join(err, inheritErr)
}

// keepRunning forwards the listener to the server until the user interrupts. The demo's time limit
// does not apply.
func (d *demo) keepRunning(ctx context.Context, listener net.Listener) error {
	ctx, stop := signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	d.Say("The lab keeps running until you press Ctrl-C", fmt.Sprintf(`
   Status page:  http://%[1]s/ui/   (user guest, password guest)
   Commands:     KVNET_URL=http://%[1]s KVNET_PASSWORD=rocks bin/kvnet get ports

w2's switch is still dead, so the overview has problems to show.
`, listener.Addr()))
	proxy := &http.Server{Handler: d.server.Proxy(), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = proxy.Close() })()
	if err := proxy.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("forward %s to the server: %w", listener.Addr(), err)
	}
	return nil
}
