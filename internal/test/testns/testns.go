// Package testns confines a test to a network namespace of its own.
//
// A server dials the nodes and Kubernetes API servers that it is told of. Test data is full of
// addresses that may exist on a developer's network, so a process that starts a server must have
// no route to them.
package testns

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"kvnet/internal/test/testenv"

	"golang.org/x/sys/unix"
)

// outerVariable holds the identity of the namespace that was left. Child processes inherit it, and
// so stay in the namespace in which they are started.
const outerVariable = "TESTNS_OUTER"

// Enter restarts the program, under the same process id, in a new network namespace that has only
// a loopback interface. It returns in the restarted program, so call it first. It exits if the
// namespace cannot be created.
func Enter() {
	if err := enter(); err != nil {
		fmt.Fprintln(os.Stderr, "enter a network namespace:", err)
		os.Exit(1)
	}
}

// Main is a TestMain that runs the tests after Enter.
func Main(m interface{ Run() int }) {
	Enter()
	os.Exit(m.Run())
}

func enter() error {
	current, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	if outer := os.Getenv(outerVariable); outer != "" && outer != current {
		return LoopbackUp()
	}
	// A Go program has several threads, and cannot move all of them by itself.
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return fmt.Errorf("%w: install util-linux", err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args := []string{"unshare", "--net"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-current-user", "--keep-caps")
	}
	// Containers and some distributions forbid it.
	if testing.Testing() && exec.Command(unshare, append(args[1:], "true")...).Run() != nil {
		testenv.MissingForPackage("a network namespace")
	}
	if err := os.Setenv(outerVariable, current); err != nil {
		return err
	}
	return syscall.Exec(unshare, append(append(args, "--", self), os.Args[1:]...), os.Environ())
}

// LoopbackUp brings up the loopback device of the thread's namespace.
func LoopbackUp() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket: %w", err)
	}
	defer unix.Close(fd)
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	lo.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo); err != nil {
		return fmt.Errorf("bring up the loopback interface (this needs root or user namespaces): %w", err)
	}
	return nil
}
