package leader_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/state"
)

// logOfTerm runs a decider until it has nothing left to do, and returns its log.
func logOfTerm(t *testing.T, l *ledger, c leader.DeciderConfig) string {
	var log bytes.Buffer
	c.DB, c.Store, c.Logger = l.db, l, slog.New(slog.NewTextHandler(&log, nil))
	d := leader.NewDecider(c)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- d.Run(ctx) }()
	synctest.Wait()
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	return log.String()
}

func TestALeaderWarnsOncePerTermThatPortSecurityIsOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{db: state.New()}
		if err := l.db.Replace(1, nil); err != nil {
			t.Fatal(err)
		}
		l.client(&model.Port{NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, 1}}) // stored before the upgrade
		for i, term := range []struct {
			guard  *bool
			reason string
		}{
			{nil, "this store had ports before port security existed"},
			{nil, "this store had ports before port security existed"}, // the policy is stored already
			{new(true), ""},
			{new(true), ""},
			{new(false), "--guard is false"},
			{new(false), "--guard is false"},
		} {
			log := logOfTerm(t, l, leader.DeciderConfig{Guard: term.guard})
			warnings := strings.Count(log, "port security is off")
			if term.reason == "" && warnings != 0 || term.reason != "" && (warnings != 1 || !strings.Contains(log, term.reason) || !strings.Contains(log, "--guard=true")) {
				t.Errorf("term %d: want the reason %q:\n%s", i, term.reason, log)
			}
		}
	})
}

func TestEachLeaderStoresItsHelperSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{db: state.New()}
		if err := l.db.Replace(1, nil); err != nil {
			t.Fatal(err)
		}
		for _, off := range []bool{false, true, false} {
			logOfTerm(t, l, leader.DeciderConfig{NoHelpers: off})
			if p := l.db.Snapshot().Policy(); p.UsesHelpers() == off {
				t.Errorf("with NoHelpers=%t the policy is %+v", off, p)
			}
		}
	})
}
