package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/internal/test/testns"
)

// runDir is where iproute2 keeps named namespaces.
const runDir = "/run/netns"

const bindTimeout = 10 * time.Second

// NS is a named network namespace.
type NS struct{ Name string }

// Create makes the namespace and brings its loopback up.
func Create(ctx context.Context, name string) (*NS, error) {
	// ip(8) also makes runDir a shared mount, under a lock that its other processes respect.
	if err := IP(ctx, "netns", "add", name); err != nil {
		return nil, fmt.Errorf("create namespace %s: %w", name, err)
	}
	n := &NS{name}
	if err := n.Do(testns.LoopbackUp); err != nil {
		return nil, errors.Join(err, n.Delete())
	}
	return n, nil
}

// Delete removes the namespace with all its interfaces.
func (n *NS) Delete() error {
	path := filepath.Join(runDir, n.Name)
	// A name need not be a mount, so only the removal has to succeed.
	unmountErr := unix.Unmount(path, unix.MNT_DETACH)
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("delete namespace %s: %w", n.Name, errors.Join(unmountErr, err))
	}
	return nil
}

// IP runs ip(8) on the namespace.
func (n *NS) IP(ctx context.Context, args ...string) error {
	return IP(ctx, append([]string{"-n", n.Name}, args...)...)
}

// Batch runs commands of ip(8), one on each line, in one process.
func (n *NS) Batch(ctx context.Context, commands string) error {
	cmd := n.Command(ctx, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(commands)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip -batch in %s: %w: %s", n.Name, err, out)
	}
	return nil
}

// Command is a command that runs in the namespace.
func (n *NS) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "ip", append([]string{"netns", "exec", n.Name, name}, args...)...)
}

// IP runs ip(8) on the machine's own namespace.
func IP(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "ip", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Do runs f on a thread that is in the namespace. Sockets that f makes stay in
// the namespace; goroutines that f starts do not.
func (n *NS) Do(f func() error) error {
	target, err := unix.Open(filepath.Join(runDir, n.Name), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open namespace %s: %w", n.Name, err)
	}
	defer func() { _ = unix.Close(target) }()

	result := make(chan error, 1)
	go func() {
		// The goroutine ends without unlocking when it can't go back, and the
		// runtime throws the thread away with it.
		runtime.LockOSThread()
		home, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			result <- fmt.Errorf("open own namespace: %w", err)
			return
		}
		defer func() { _ = unix.Close(home) }()
		if err := unix.Setns(target, unix.CLONE_NEWNET); err != nil {
			runtime.UnlockOSThread()
			result <- fmt.Errorf("enter namespace %s: %w", n.Name, err)
			return
		}
		err = f()
		if back := unix.Setns(home, unix.CLONE_NEWNET); back != nil {
			result <- errors.Join(err, fmt.Errorf("leave namespace %s: %w", n.Name, back))
			return
		}
		runtime.UnlockOSThread()
		result <- err
	}()
	return <-result
}

// Bind is Do for an f that binds one socket, perhaps to a port that this process has just closed. A child that another
// goroutine has forked keeps a copy of each socket until its exec, so Bind calls f again while the address is in use.
func (n *NS) Bind(f func() error) error {
	deadline := time.Now().Add(bindTimeout)
	for {
		err := n.Do(f)
		if !errors.Is(err, unix.EADDRINUSE) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// Dial connects from the namespace.
func (n *NS) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = n.Do(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Names lists the named namespaces of this machine that begin with prefix.
func Names(prefix string) ([]string, error) {
	entries, err := os.ReadDir(runDir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list namespaces: %w", err)
	}
	var names []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}
