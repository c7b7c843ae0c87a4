package source

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

// States of a migration, as fields of an instance's status. The nodes' clocks show migrationTime.
const (
	migrationTime    = "2020-01-01T00:00:00Z"
	migrationPending = "migrationState: {migrationUid: first}, "
	migrationStarted = "migrationState: {migrationUid: first, startTimestamp: '" + migrationTime + "'}, "
	migrationArrived = "migrationState: {migrationUid: first, targetNodeDomainReadyTimestamp: '" + migrationTime + "'}, "
	migrationEnded   = "migrationState: {migrationUid: first, completed: true, endTimestamp: '" + migrationTime + "'}, "
	migrationFailed  = "migrationState: {migrationUid: first, failed: true, endTimestamp: '" + migrationTime + "'}, "
)

const (
	isReady    = "conditions: [{type: Ready, status: 'True'}]"
	isNotReady = "conditions: [{type: Ready, status: 'False', reason: ContainersNotReady}]"
	isPaused   = "conditions: [{type: Ready, status: 'False', reason: ReadinessGatesNotReady}, {type: Paused, status: 'True'}]"
)

func instanceWith(t *testing.T, spec, status string) *Object {
	raw, err := yaml.YAMLToJSON(fmt.Appendf(nil, "{metadata: {name: vm, uid: first}, spec: {%s}, status: {%s}}", spec, status))
	if err != nil {
		t.Fatal(err)
	}
	o, err := Instances.Read(raw)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestWhenTheGracePeriodEnds(t *testing.T) {
	const probe = "readinessProbe: {initialDelaySeconds: 100, successThreshold: 2}"
	const endlessProbe = "readinessProbe: {periodSeconds: 2147483647, successThreshold: 2147483647}"
	const started, arrived, ended = migrationStarted + isNotReady, migrationArrived + isNotReady, migrationEnded + isNotReady
	second := strings.NewReplacer("first", "second").Replace
	reported, err := time.Parse(time.RFC3339, migrationTime)
	if err != nil {
		t.Fatal(err)
	}
	// Times are seconds after migrationTime by the server's clock.
	type seen struct {
		at     int
		status string
	}
	for name, c := range map[string]struct {
		spec    string
		history []seen
		left    int // seconds after the last status
	}{
		"updates do not extend it":        {"", []seen{{0, isReady}, {0, migrationArrived + isReady}, {5, arrived}, {20, ended}}, 10},
		"it does not start again":         {"", []seen{{0, isReady}, {0, arrived}, {5, migrationEnded + isReady}, {30, ended}}, 0},
		"nor after a pause":               {"", []seen{{0, isReady}, {0, arrived}, {5, migrationEnded + isPaused}, {30, ended}}, 0},
		"a probe starts again":            {probe, []seen{{0, isReady}, {0, arrived}}, 150},
		"an endless probe":                {endlessProbe, []seen{{0, isReady}, {0, arrived}}, 3600},
		"a long migration":                {probe, []seen{{0, migrationStarted + isReady}, {900, started}}, 30},
		"a migration that hangs":          {"", []seen{{0, isReady}, {0, started}, {30, started}}, 0},
		"a late arrival":                  {"", []seen{{0, isReady}, {0, started}, {20, arrived}}, 30},
		"a failure":                       {"", []seen{{0, isReady}, {0, arrived}, {1, migrationFailed + isNotReady}}, 0},
		"a second migration":              {"", []seen{{0, ended}, {900, second(ended)}}, 30},
		"one before the probe passes":     {probe, []seen{{0, ended}, {5, second(migrationPending)}, {10, second(started)}}, 140},
		"a node's clock is behind":        {"", []seen{{900, isReady}, {900, arrived}}, 30},
		"a node's clock is ahead":         {"", []seen{{-900, isReady}, {-900, arrived}}, 30},
		"a new leader":                    {"", []seen{{10, arrived}, {20, ended}}, 10},
		"a new leader before the arrival": {"", []seen{{900, started}}, 30},
		"a new leader long afterwards":    {"", []seen{{900, migrationEnded + isReady}, {901, ended}}, 0},
		"a new leader with a slow clock":  {"", []seen{{-900, arrived}}, 30},
	} {
		var last *Object
		var now time.Time
		for _, s := range c.history {
			now = reported.Add(time.Duration(s.at) * time.Second)
			o := instanceWith(t, c.spec, s.status)
			o.startGrace(last, now)
			last = o
		}
		var want time.Time
		if c.left > 0 {
			want = now.Add(time.Duration(c.left) * time.Second)
		}
		if got := last.VM.graceUntil(now); !got.Equal(want) {
			t.Errorf("%s: it ends at %s, want %s", name, got, want)
		}
	}
}
