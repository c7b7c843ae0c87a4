package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/internal/released"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// tries is how often an upgrade is tried on a machine that loses packets by itself.
const tries = 3

// TestUpgrade starts servers of an earlier version, and then the present ones in their
// place, one after the other and with the same data, while packets flow. No packet may
// be lost, and without managed bridges the rules may change at most once.
func TestUpgrade(t *testing.T) {
	testenv.Alone(t)
	earlier := released.Last(t)
	harness.NeedRoot(t)
	for _, c := range []struct {
		name string
		run  func(t *testing.T, earlier string) (lossy bool, err error)
	}{
		{"one server", func(t *testing.T, earlier string) (bool, error) { return upgradeOf(t, earlier, 1) }},
		{"three servers", func(t *testing.T, earlier string) (bool, error) { return upgradeOf(t, earlier, servers) }},
		{"tenant networks", func(t *testing.T, earlier string) (bool, error) {
			return upgradeTenants(t, earlier, (*tenantLab).upgrade)
		}},
		{"tenant networks with late bindings", func(t *testing.T, earlier string) (bool, error) {
			return upgradeTenants(t, earlier, (*tenantLab).upgradeWithLateBindings)
		}},
		{"a worker becomes a combined node", func(t *testing.T, earlier string) (bool, error) {
			return upgradeTenants(t, earlier, (*tenantLab).upgradeAndCombine)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			for try := 1; ; try++ {
				lossy, err := c.run(t, earlier)
				switch {
				case err == nil:
					return
				case !lossy || try == tries:
					t.Fatal(err)
				}
				t.Logf("this machine loses packets without an upgrade, too, so this one proves nothing: %v", err)
			}
		})
	}
}

// upgradeOf upgrades a cluster of n servers. If packets are lost, lossy reports whether
// that also happens while nothing changes.
func upgradeOf(t *testing.T, earlier string, n int) (lossy bool, err error) {
	ctx := harness.Context(t, 10*time.Minute)
	w, err := cluster.NewWorld(ctx, cluster.Config{
		Binary: earlier, SecurityGroups: server.Default, AuditInterval: 2 * time.Second, FullAuditInterval: 5 * time.Second,
	})
	if err != nil {
		return false, err
	}
	u := &upgrade{World: w, ctx: ctx}
	defer func() {
		if err != nil {
			(&shared{w}).show(t)
		}
		err = errors.Join(err, w.Close())
	}()
	if err := u.setUp(n); err != nil {
		return false, err
	}
	began := time.Now()
	loss, err := u.underTraffic(u.replaceAll)
	took := time.Since(began)
	t.Logf("a cluster of %d in %s: %d of %d packets lost, longest time without an answer %s; %s",
		n, took.Round(time.Second), loss.Lost, loss.Sent, loss.LongestGap.Round(time.Millisecond), strings.Join(u.steps, ", "))
	lost := loss.None()
	if err == nil && lost != nil {
		calm, calmErr := u.underTraffic(func() error { return pass(ctx, took) })
		lossy = calmErr == nil && calm.None() != nil
	}
	return lossy, errors.Join(err, lost)
}

// upgrade is a cluster whose servers are replaced.
type upgrade struct {
	*cluster.World
	ctx   context.Context
	steps []string // what was written to the switches when a server was replaced
}

// setUp starts n earlier servers with the workload. Its ports get a group that admits the traffic.
func (u *upgrade) setUp(n int) error {
	if err := u.Found(u.ctx, n); err != nil {
		return err
	}
	m := u.Members[0]
	group := json.RawMessage(`{"id": "web", "name": "web", "rules": [
		{"id": "out", "securityGroupId": "web", "direction": "egress"},
		{"id": "ping", "securityGroupId": "web", "direction": "ingress", "protocol": "icmp"},
		{"id": "http", "securityGroupId": "web", "direction": "ingress", "protocol": "tcp", "portRangeMin": 80, "portRangeMax": 80},
		{"id": "peers", "securityGroupId": "web", "direction": "ingress", "protocol": "tcp", "remoteGroupId": "web"}]}`)
	if err := m.Write(u.ctx, http.MethodPost, server.NetworkingPath+"/security-group", group); err != nil {
		return err
	}
	for _, r := range u.Workload() {
		if r.Path == server.NetworkingPath+"/port" {
			r.Body.(map[string]any)["securityGroups"] = []string{"web"}
		}
		if err := m.Write(u.ctx, r.Method, r.Path, r.Body); err != nil {
			return err
		}
		if r.Path == server.NodePath { // a router gets the gateway that it names only if that is COMPLETE
			if err := u.WaitNodes(u.ctx, m); err != nil {
				return err
			}
		}
	}
	return u.WaitWorking(u.ctx)
}

func (u *upgrade) underTraffic(do func() error) (cluster.Loss, error) {
	traffic, err := u.StartTraffic(u.ctx)
	if err != nil {
		return cluster.Loss{}, err
	}
	err = do()
	return traffic.Stop(), err
}

// replaceAll replaces the servers as docs/tasks/upgrading.md says: one after the other, waiting
// until each is ready.
func (u *upgrade) replaceAll() error {
	binary, err := server.Binary()
	if err != nil {
		return err
	}
	before, err := u.Objects(u.ctx, u.Members[0])
	if err != nil {
		return err
	}
	start := u.Mark()
	changes := 0
	for _, m := range u.Members {
		mark := u.Mark()
		if err := u.replace(m, binary); err != nil {
			return fmt.Errorf("replace %s: %w", m.Name, err)
		}
		writes := len(u.Writes(mark))
		if writes > 0 {
			changes++
		}
		u.steps = append(u.steps, fmt.Sprintf("%s: %d rules and groups written", m.Name, writes))
	}
	// A change that the leader finds only when it compares everything is one more.
	mark := u.Mark()
	if err := pass(u.ctx, 2*u.FullAuditInterval); err != nil {
		return err
	}
	if late := u.Writes(mark); len(late) > 0 {
		changes++
		u.steps = append(u.steps, fmt.Sprintf("later: %d written", len(late)))
	}
	if changes > 1 {
		err = fmt.Errorf("the rules changed %d times: %s", changes, strings.Join(u.steps, ", "))
	}
	if v := u.Judge(start); v.Writers() > 1 {
		err = errors.Join(err, fmt.Errorf("two servers wrote at once:\n%s", v))
	}
	for _, m := range u.Members {
		after, readErr := u.Objects(u.ctx, m)
		if lost := before.Lost(after); readErr == nil && len(lost) > 0 {
			readErr = fmt.Errorf("%s has lost objects:\n%s", m.Name, strings.Join(lost, "\n"))
		}
		err = errors.Join(err, readErr)
	}
	return errors.Join(err, u.ProveWork(u.ctx))
}

// replace stops a server and starts another binary with its data.
func (u *upgrade) replace(m *cluster.Member, binary string) error {
	if err := m.Stop(); err != nil {
		return err
	}
	m.Binary = binary
	if err := m.Start(u.ctx); err != nil {
		return err
	}
	if err := u.Connect(u.ctx); err != nil {
		return err
	}
	if _, err := u.WaitLeader(u.ctx, soon); err != nil {
		return err
	}
	return u.WaitQuiet(u.ctx)
}
