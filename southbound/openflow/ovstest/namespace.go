package ovstest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// Listen opens a listener on the loopback device of the switch's namespace, which
// is the only place that its bridges can connect to.
func (s *Switch) Listen() net.Listener {
	s.t.Helper()
	var ln net.Listener
	err := s.inNamespace(func() (err error) {
		ln, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	})
	if err != nil {
		s.t.Fatalf("listen where the switch is: %v", err)
	}
	s.t.Cleanup(func() { ln.Close() })
	return ln
}

// inNamespace runs f on a thread that is in the switch's network namespace.
// Sockets that f makes stay there.
func (s *Switch) inNamespace(f func() error) error {
	result := make(chan error, 1)
	go func() {
		// The goroutine ends without unlocking if it can't go back, and the thread
		// ends with it.
		runtime.LockOSThread()
		home, err := enter("/proc/thread-self/ns/net", fmt.Sprintf("/proc/%d/ns/net", s.pid))
		if err != nil {
			runtime.UnlockOSThread()
			result <- err
			return
		}
		defer unix.Close(home)
		err = f()
		if back := unix.Setns(home, unix.CLONE_NEWNET); back != nil {
			result <- errors.Join(err, fmt.Errorf("leave the namespace: %w", back))
			return
		}
		runtime.UnlockOSThread()
		result <- err
	}()
	return <-result
}

// enter makes the thread enter a namespace and returns a descriptor of its own.
func enter(own, other string) (home int, err error) {
	home, err = unix.Open(own, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("open %s: %w", own, err)
	}
	target, err := unix.Open(other, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		unix.Close(home)
		return 0, fmt.Errorf("open %s: %w", other, err)
	}
	defer unix.Close(target)
	if err := unix.Setns(target, unix.CLONE_NEWNET); err != nil {
		unix.Close(home)
		return 0, fmt.Errorf("enter %s: %w", other, err)
	}
	return home, nil
}

// AddDevice makes a network device where the switch is, such as one that a physical
// port needs. It is up and has a peer of the same name with a "p" at its end.
func (s *Switch) AddDevice(name string) {
	s.t.Helper()
	where := []string{"-t", fmt.Sprint(s.pid), "-n", "ip", "link"}
	s.run("nsenter", append(where, "add", name, "type", "veth", "peer", "name", name+"p")...)
	for _, d := range []string{name, name + "p"} {
		s.run("nsenter", append(where, "set", d, "up")...)
	}
}

// Forward makes connections to a port of the host's loopback device reach the same port
// where the switch is. The port is a free one, which it returns.
func (s *Switch) Forward() (port uint16) {
	s.t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	var running sync.WaitGroup
	s.t.Cleanup(func() { ln.Close(); running.Wait() })
	running.Go(func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			var far net.Conn
			if err := s.inNamespace(func() (err error) {
				far, err = net.Dial("tcp", ln.Addr().String())
				return err
			}); err != nil {
				near.Close()
				continue
			}
			for _, way := range [][2]net.Conn{{near, far}, {far, near}} {
				running.Go(func() {
					_, _ = io.Copy(way[0], way[1]) // either side may end it
					near.Close()
					far.Close()
				})
			}
		}
	})
	return ln.Addr().(*net.TCPAddr).AddrPort().Port()
}
