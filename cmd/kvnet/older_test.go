package main

import (
	"net/http"
	"strings"
	"syscall"
	"testing"

	"kvnet/cluster/store"
)

// tooOld is the rules version of the release before the last.
const tooOld = store.OldestRulesVersion - 1

// onEachStore runs a test with three ready servers that are too old, and their arguments.
func onEachStore(t *testing.T, test func(t *testing.T, servers []*process, args []string)) {
	for _, kind := range []string{"embedded", "external"} {
		t.Run(kind, func(t *testing.T) {
			servers := []*process{newProcess(t, "a"), newProcess(t, "b"), newProcess(t, "c")}
			args := []string{"--gossip-key-file", keyFile(t, 7), "--bootstrap-expect", "3"}
			if kind == "external" {
				args = append(args, "--store-endpoints", externalEtcd(t))
			}
			for _, p := range servers {
				args = append(args, "--join", p.gossipListen)
			}
			for _, p := range servers {
				p.rules = tooOld
				p.run(args...)
			}
			agreed(t, servers, 3, "").write("before")
			test(t, servers, args)
		})
	}
}

func (p *process) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// exitsBeside waits until the server has exited because of an older one, without having led.
func (p *process) exitsBeside(older *process) {
	p.t.Helper()
	eventually(p.t, p.name+" exits", p.hasEnded)
	log := p.log.String()
	for _, want := range []string{older.name + " (dev)", "one release at a time", "stop all servers first"} {
		if !strings.Contains(log, want) {
			p.t.Errorf("the log of %s lacks %q", p.name, want)
		}
	}
	if *p.exit == nil || strings.Contains(log, "is now the leader") {
		p.t.Errorf("%s has led, or has ended without an error: %v", p.name, *p.exit)
	}
}

func (p *process) revision() (revision string) {
	p.t.Helper()
	eventually(p.t, "a consistent read on "+p.name, func() bool {
		code, header, _ := p.get("/onos/kubevirtnetworking/network?consistent=true")
		revision = header.Get("X-Kvnet-Revision")
		return code == http.StatusOK
	})
	return revision
}

func TestAServerExitsBesideOneThatIsTooOld(t *testing.T) {
	onEachStore(t, func(t *testing.T, servers []*process, args []string) {
		upgraded, old := servers[0], servers[1:] // its name comes first, so it would be the next to lead
		if err := upgraded.end(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		upgraded.rules = 0
		for _, p := range []*process{upgraded, newProcess(t, "empty")} {
			// The old leader may still have something to store, but a write of the new server would come each time.
			eventually(t, "a start of "+p.name+" leaves the store unchanged", func() bool {
				before := old[0].revision()
				p.run(args...)
				p.exitsBeside(old[0])
				return old[0].revision() == before
			})
		}
		for _, m := range old[0].members() {
			if m.Name == "empty" && m.State != "left" {
				t.Errorf("the old servers have added the member %+v", m)
			}
		}

		upgraded.rules = tooOld
		upgraded.run(args...)
		upgraded.ready()
		upgraded.write("after")
		old[0].sees("before", "after")
	})
}

func TestAnUpgradeSkipsReleasesOnceAllServersHaveStopped(t *testing.T) {
	onEachStore(t, func(t *testing.T, servers []*process, args []string) {
		a, b, c := servers[0], servers[1], servers[2]
		_ = c.end(syscall.SIGKILL) // it stays a member of the store, and takes no leave
		_ = b.end(syscall.SIGTERM)
		_ = a.end(syscall.SIGTERM)

		// Without a majority, the new server has no term yet when an old one returns.
		a.rules = 0
		a.run(args...)
		eventually(t, "a has opened the store", func() bool {
			code, _, _ := a.get("/onos/kubevirtnetworking/network")
			return code == http.StatusOK
		})
		b.run(args...)
		a.exitsBeside(b)
		_ = b.end(syscall.SIGTERM)

		b.rules = 0
		a.run(args...)
		b.run(args...)
		eventually(t, "a new server leads", func() bool { return strings.Contains(a.log.String()+b.log.String(), "is now the leader") })
		b.write("after")
		a.sees("before", "after")

		// A real one could not read their term, and would exit.
		c.run(args...)
		agreed(t, servers, 3, "")
		for _, p := range []*process{a, b} {
			p.write("beside-c-" + p.name)
			if p.hasEnded() {
				t.Errorf("%s has exited beside the old server", p.name)
			}
		}
	})
}
