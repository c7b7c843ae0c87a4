package server

import (
	"testing"
	"time"

	"kvnet/cluster/store"
)

func TestOnlyAConnectionThatLastsAndAgesShowsARunningOriginal(t *testing.T) {
	const s = time.Second
	const gone, unchecked, running = store.OriginalGone, store.OriginalUnchecked, store.OriginalRunning
	type statuses = []formerController
	up := func(node string, age time.Duration) formerController {
		return formerController{nodeController{node, "tcp:192.0.2.1:6653"}, true, age, 5 * s}
	}
	down, rare := up("w1", 0), up("w1", 60*s)
	down.connected, rare.interval = false, time.Minute
	for name, c := range map[string]struct {
		first, later statuses
		after        time.Duration
		want         store.Original
	}{
		"it has stopped":            {statuses{up("w1", 60*s)}, statuses{down}, 7 * s, gone},
		"its servers have joined":   {statuses{down}, nil, s, gone},
		"it may have just started":  {statuses{down}, statuses{down}, 5 * s, unchecked},
		"it had just started":       {statuses{down}, statuses{up("w1", 6*s)}, 7 * s, unchecked},
		"its power has failed":      {statuses{up("w1", 60*s)}, statuses{up("w1", 70*s)}, 15 * s, unchecked},
		"it runs":                   {statuses{up("w2", 60*s)}, statuses{down, up("w2", 80*s)}, 20 * s, running},
		"a switch is down":          {statuses{up("w1", 60*s)}, statuses{up("w1", 60*s)}, 20 * s, gone},
		"another node is read late": {statuses{up("w1", 60*s)}, statuses{up("w2", 80*s), up("w1", 60*s)}, 20 * s, unchecked},
		"statuses are rare":         {statuses{rare}, statuses{rare}, 59 * s, unchecked},
	} {
		var history connectionHistory
		began := time.Now()
		if got, _ := history.evaluate(c.first, began); got != unchecked {
			t.Errorf("%s: the first verdict is %q", name, got)
		}
		if got, _ := history.evaluate(c.later, began.Add(c.after)); got != c.want {
			t.Errorf("%s: the verdict is %q, want %q", name, got, c.want)
		}
	}
}
