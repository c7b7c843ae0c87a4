package main

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// elsewhere gives a stopped server other addresses, on another host.
func (p *process) elsewhere(t *testing.T) {
	t.Helper()
	for _, a := range []*string{&p.gossipListen, &p.storeListen} {
		_, port, err := net.SplitHostPort(freePort(t))
		if err != nil {
			t.Fatal(err)
		}
		*a = net.JoinHostPort("127.0.0.2", port)
	}
}

func TestAServerComesBackWithAnotherAddress(t *testing.T) {
	t.Parallel()
	servers, args := three(t)
	agreed(t, servers, 3, "")
	servers[0].write("before")
	moved, others := servers[2], servers[:2]
	if err := moved.end(syscall.SIGTERM); err != nil {
		t.Errorf("%s ended with %v", moved.name, err)
	}
	moved.elsewhere(t)
	moved.run(args...)
	moved.ready()
	moved.sees("before")
	for _, p := range others {
		eventually(t, p.name+" knows the new address", func() bool {
			return slices.ContainsFunc(p.members(), func(m listed) bool { return m.Name == moved.name && m.Address == moved.gossipListen })
		})
	}
	// The others reach it there: with one of them it is a majority.
	if err := others[0].end(syscall.SIGTERM); err != nil {
		t.Errorf("%s ended with %v", others[0].name, err)
	}
	agreed(t, []*process{others[1], moved}, 3, others[0].name).write("after")
}

// Servers that have all moved can't find each other. Each of them goes on reading
// what it has, and says where it looks for the others.
func TestServersThatHaveAllMovedReadWhatTheyHave(t *testing.T) {
	t.Parallel()
	servers, args := three(t)
	agreed(t, servers, 3, "")
	servers[0].write("before")
	for _, p := range servers {
		p.sees("before")
	}
	for _, p := range servers {
		if err := p.end(syscall.SIGTERM); err != nil {
			t.Errorf("%s ended with %v", p.name, err)
		}
		p.elsewhere(t)
	}
	for _, p := range servers[:2] {
		p.run(args...)
	}
	for _, p := range servers[:2] {
		eventually(t, p.name+" shows what it has", func() bool {
			code, _, body := p.get("/onos/kubevirtnetworking/network")
			return code == http.StatusOK && strings.Contains(body, "before")
		})
		if code, _, body := p.get("/readyz"); code != http.StatusServiceUnavailable {
			t.Errorf("%s is ready by itself: %d %s", p.name, code, body)
		}
		if err := p.end(syscall.SIGTERM); err != nil {
			t.Errorf("%s ended with %v", p.name, err)
		}
		if log := p.log.String(); !strings.Contains(log, "the other members are unreachable") || !strings.Contains(log, servers[2].name+" at https://127.0.0.1:") {
			t.Errorf("the log of %s does not say where it looked for the others", p.name)
		}
	}
}
