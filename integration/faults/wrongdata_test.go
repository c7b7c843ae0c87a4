package faults

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"kvnet/integration/cluster"
)

// idle is the gateway that serves no router.
const idle = "gw2"

// wrongData are the ways in which a server can be started with data that isn't that of
// its switches.
var wrongData = []struct {
	name string
	// prepare puts data into dir, while the right server runs. nil: dir stays empty.
	prepare func(f *field, dir string) error
	// restarted: the idle gateway's switches have forgotten their generation. They
	// connect last, when the server can know by the others that its data is wrong.
	restarted bool
	// obeyed: the data is known to be that of the switches, so that they obey.
	obeyed bool
}{
	{name: "an empty directory"},
	{name: "another cluster's store", prepare: anotherCluster},
	{name: "an empty directory and a switch without generation", restarted: true},
	{name: "a backup restored elsewhere", prepare: restoreElsewhere, obeyed: true},
}

// The server is started with the wrong data, much is written there, and then it is
// started with the right data again. No rule changes and no packet is lost.
func wrongDirectory(f *field) error {
	return f.own(1, false, func() error {
		before, err := f.Record(f.ctx, f.leader)
		if err != nil {
			return err
		}
		for i, w := range wrongData {
			dir := filepath.Join(f.Dir, fmt.Sprint("wrong-", i))
			if w.prepare != nil {
				if err := w.prepare(f, dir); err != nil {
					return fmt.Errorf("%s: %w", w.name, err)
				}
			}
			mark, began := f.Mark(), time.Now()
			if err := f.wrongAndBack(dir, w.restarted, w.obeyed); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			if writes := f.Writes(mark); len(writes) > 0 {
				return fmt.Errorf("%s: %d rules and groups were written, the first is %s", w.name, len(writes), writes[0])
			}
			f.note("%s: %s", w.name, time.Since(began).Round(time.Second))
		}
		if err := before.CompareObjects(f.ctx, f.leader); err != nil {
			return err
		}
		after, err := f.Record(f.ctx, f.leader)
		// The relays have told that none was written, so their ages don't matter.
		if differ := before.Differences(after, f.nodes()...); len(differ) > 0 {
			return fmt.Errorf("the rules differ: %q", differ)
		}
		f.note("%d ways, 0 rules written", len(wrongData))
		return errors.Join(err, f.ProveWork(f.ctx))
	})
}

// wrongAndBack runs the server with the data in dir, and then with its own again.
func (f *field) wrongAndBack(dir string, restarted, obeyed bool) error {
	m, right := f.leader, f.leader.Dir
	if err := m.Stop(); err != nil {
		return err
	}
	if restarted {
		if err := f.restartIdle(); err != nil {
			return err
		}
		m.Relay.Hold(f.idleBridges()...)
	}
	m.Dir = dir
	if err := m.Launch(); err != nil {
		return err
	}
	if restarted {
		if err := f.waitRefused(m, len(f.Controlled)-len(f.idleBridges())); err != nil {
			return err
		}
		m.Relay.Admit(f.idleBridges()...)
	}
	if err := f.Connect(f.ctx); err != nil {
		return err
	}
	if obeyed {
		if _, err := f.WaitLeader(f.ctx, soon); err != nil {
			return err
		}
	} else if err := f.refusedThere(m); err != nil {
		return err
	}
	if err := errors.Join(m.Stop(), m.CheckLog()); err != nil {
		return err
	}
	m.Dir = right
	if err := f.restart(m); err != nil {
		return err
	}
	if err := f.Connect(f.ctx); err != nil {
		return err
	}
	if obeyed {
		// Now it is the right server that has never known of the newest leader.
		if err := f.waitRefused(m, len(f.Controlled)); err != nil {
			return err
		}
		if err := f.adopt(m); err != nil {
			return err
		}
	}
	if err := m.WaitReady(f.ctx); err != nil {
		return err
	}
	if _, err := f.WaitLeader(f.ctx, soon); err != nil {
		return err
	}
	return f.WaitQuiet(f.ctx)
}

// refusedThere checks that the server leaves the switches alone, however much is written
// to it.
func (f *field) refusedThere(m *cluster.Member) error {
	if err := f.waitRefused(m, len(f.Controlled)); err != nil {
		return err
	}
	for _, w := range f.Workload() {
		// Another cluster's store has them all: ONOS's code for a network is 400 then.
		if err := f.ask(m, w.Method, w.Path, w.Body, http.StatusCreated, http.StatusConflict, http.StatusBadRequest); err != nil {
			return err
		}
	}
	if err := rest(f, 6*time.Second); err != nil { // some audits
		return err
	}
	return f.waitRefused(m, len(f.Controlled))
}

// waitRefused waits until a server says that it isn't ready because its n switches belong
// to another kvnet, and what to do.
func (f *field) waitRefused(m *cluster.Member, n int) error {
	all := fmt.Sprintf("%d of the %d", n, n)
	return cluster.Await(f.ctx, soon, "a server that its switches refuse", func() error {
		status, body, err := m.Do(f.ctx, http.MethodGet, "/readyz", nil)
		text := string(body)
		if err == nil && (status != http.StatusServiceUnavailable || !strings.Contains(text, all) || !strings.Contains(text, "--data-dir") || !strings.Contains(text, "kvnet adopt")) {
			err = fmt.Errorf("/readyz: %d %s", status, text)
		}
		return err
	})
}

// adopt has a server take over all switches of another kvnet.
func (f *field) adopt(m *cluster.Member) error {
	status, body, err := m.Do(f.ctx, http.MethodPost, "/kvnet/v1/adopt", map[string]any{"dryRun": false})
	if err == nil && (status != http.StatusOK || strings.Count(string(body), `"error":""`) != len(f.Controlled)) {
		err = fmt.Errorf("adopt: %d %s", status, body)
	}
	return err
}

// anotherCluster makes the store of a cluster that has nothing to do with this one, and
// has the same objects.
func anotherCluster(f *field, dir string) error {
	m, err := f.Add(f.ctx, cluster.Addition{Name: "other", Apart: true, Join: []string{}, Dir: dir})
	if err != nil {
		return err
	}
	if err := f.restart(m); err != nil {
		return err
	}
	for _, w := range f.Workload() {
		if err := m.Write(f.ctx, w.Method, w.Path, w.Body); err != nil {
			return err
		}
	}
	return m.Stop()
}

// restoreElsewhere makes a store of a backup of the server.
func restoreElsewhere(f *field, dir string) error {
	status, backup, err := f.leader.Do(f.ctx, http.MethodPost, "/kvnet/v1/cluster/backup", nil)
	if err != nil || status != http.StatusOK {
		return fmt.Errorf("back up: %d %w", status, err)
	}
	file := filepath.Join(f.Dir, "elsewhere.backup")
	if err := os.WriteFile(file, backup, 0o600); err != nil {
		return err
	}
	out, err := exec.CommandContext(f.ctx, f.Binary, "cluster", "restore", file, "--data-dir", filepath.Join(dir, "data"), "--name", f.leader.Name).CombinedOutput()
	if err != nil {
		return fmt.Errorf("restore: %w: %s", err, out)
	}
	return nil
}

// idleBridges are those of the idle gateway that have a controller.
func (f *field) idleBridges() (names []string) {
	for _, b := range f.Controlled {
		if b.Node == idle {
			names = append(names, b.Name())
		}
	}
	return names
}

// restartIdle restarts the Open vSwitch of the idle gateway and puts its rules back, as
// its service scripts do. It forgets the generation.
func (f *field) restartIdle() error {
	node, files := f.Node(idle), map[string]string{}
	for _, b := range f.Controlled {
		if b.Node != idle {
			continue
		}
		rules, err := node.AllFlows(f.ctx, b.Bridge)
		if err != nil {
			return err
		}
		var text strings.Builder
		for _, r := range rules {
			fmt.Fprintf(&text, "cookie=0x%x,%s\n", r.Cookie, r)
		}
		files[b.Bridge] = filepath.Join(f.Dir, "rules-"+b.Bridge)
		if err := os.WriteFile(files[b.Bridge], []byte(text.String()), 0o600); err != nil {
			return err
		}
	}
	if err := errors.Join(node.KillSwitch(), node.StartSwitch(f.ctx)); err != nil {
		return err
	}
	for bridge, file := range files {
		if err := cluster.Await(f.ctx, soon, "the rules of "+bridge, func() error {
			_, err := node.Ofctl(f.ctx, nil, "add-flows", bridge, file)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}
