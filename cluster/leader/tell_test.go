package leader_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"kvnet/cluster/leader"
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
		for i, off := range []bool{false, true, true, false, false} { // a repeated setting is stored already
			log := logOfTerm(t, l, leader.DeciderConfig{NoPortSecurity: off})
			warnings := strings.Count(log, "port security is off")
			if !off && warnings != 0 || off && (warnings != 1 || !strings.Contains(log, "--guard=true")) {
				t.Errorf("term %d, with NoPortSecurity=%t:\n%s", i, off, log)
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
