package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvnet/internal/test/testenv"
	"kvnet/northbound/kubernetes/internal/source"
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
	isNotReady = "conditions: [{type: Ready, status: 'False', reason: ContainersNotReady}]"
	isPaused   = "conditions: [{type: Ready, status: 'False', reason: ReadinessGatesNotReady}, {type: Paused, status: 'True'}]"
)

func TestOnlyAMigrationExcusesAVMThatIsNotReady(t *testing.T) {
	because := func(reason string) string { return strings.Replace(isNotReady, "ContainersNotReady", reason, 1) }
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"))
	for name, c := range map[string]struct {
		meta, status string
		stays        bool
	}{
		"the arrival is reported late":  {"", migrationStarted + isNotReady, true},
		"the old pod has ended":         {"", migrationArrived + isNotReady, true},
		"the old pod is terminating":    {"", migrationArrived + because("PodTerminating"), true},
		"the gate of the new pod":       {"", migrationEnded + because("ReadinessGatesNotReady"), true},
		"no condition":                  {"", migrationEnded, true},
		"no migration":                  {"", isNotReady, false},
		"the migration has not started": {"", migrationPending + isNotReady, false},
		"the migration has failed":      {"", migrationFailed + isNotReady, false},
		"paused":                        {"", migrationEnded + isPaused, false},
		"stopping":                      {", deletionTimestamp: '" + migrationTime + "'", migrationEnded + because("PodTerminating"), false},
		"shut down":                     {"", "phase: Succeeded, " + migrationEnded + isNotReady, false},
		"crashed":                       {"", "phase: Failed, " + migrationEnded + isNotReady, false},
	} {
		for before, want := range map[string]bool{isReady: c.stays, isNotReady: false} {
			l.delete(source.Instances, "blue/web-1")
			l.apply("blue", webVM("uid: first, "+webLabel, "", before))
			stored := l.balancer("web")
			l.apply("blue", webVM("uid: first, "+webLabel+c.meta, "", c.status))
			if got := len(l.balancer("web").Members) == 1; got != want {
				t.Errorf("%s, after %q: member %t, want %t", name, before, got, want)
			}
			if want && l.balancer("web").Modified != stored.Modified {
				t.Errorf("%s: the load balancer was written, which can reset the member's health", name)
			}
			if writes := l.restart(); writes != 0 {
				t.Errorf("%s, after %q: a new leader wrote %d times", name, before, writes)
			}
		}
	}
}

// What an instance's status says about its interface.
const (
	inGuest   = "interfaces: [{name: net, infoSource: 'domain, multus-status', linkState: up}], "
	onlyInPod = "interfaces: [{name: net, infoSource: multus-status}], "
	linkDown  = "interfaces: [{name: net, infoSource: multus-status, linkState: down}], "
)

func TestAMigrationExcusesOnlyAnInterfaceThatTheGuestHad(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"))
	ended := strings.Replace(migrationEnded, migrationTime, time.Now().UTC().Format(time.RFC3339), 1)
	for name, c := range map[string]struct {
		history []string
		state   string // of the interface in the last spec
		up      bool
	}{
		"at the arrival":     {[]string{inGuest, migrationArrived + onlyInPod}, "up", true},
		"in several writes":  {[]string{inGuest, migrationArrived + inGuest, migrationArrived + onlyInPod, ended + onlyInPod}, "up", true},
		"no migration":       {[]string{inGuest, onlyInPod}, "up", false},
		"a failed migration": {[]string{inGuest, migrationArrived + onlyInPod, migrationFailed + onlyInPod}, "up", false},
		"it awaits hotplug":  {[]string{onlyInPod, ended + onlyInPod}, "up", false},
		"its link was down":  {[]string{linkDown, ended + onlyInPod}, "up", false},
		"its link goes down": {[]string{inGuest, ended + linkDown}, "up", false},
		"it is set down":     {[]string{inGuest, ended + onlyInPod}, "down", false},
		"it is unplugged":    {[]string{inGuest, ended + onlyInPod}, "absent", false},
	} {
		l.delete(source.Instances, "blue/web-1")
		for i, status := range c.history {
			vm := webVM("uid: first, "+webLabel, "", status+isReady)
			if i == len(c.history)-1 {
				vm = strings.Replace(vm, "macAddress:", "state: "+c.state+", macAddress:", 1)
			}
			l.apply("blue", vm)
		}
		if member := len(l.balancer("web").Members) == 1; member != c.up {
			t.Errorf("%s: member %t, want %t", name, member, c.up)
		}
	}

	// A server that has not seen the migration excuses any interface, so that must not make it a member.
	l.delete(source.Instances, "blue/web-1")
	l.apply("blue", webVM("uid: first, "+webLabel, "", ended+onlyInPod+isReady))
	if members := l.balancer("web").Members; len(members) > 0 {
		t.Errorf("an interface that no guest has is a member: %s", members)
	}
}

func TestTheGracePeriodEndsWithoutAnEvent(t *testing.T) {
	t.Run("not ready", func(t *testing.T) { expectGracePeriodToEnd(t, isNotReady) })
	t.Run("unplugged", func(t *testing.T) { expectGracePeriodToEnd(t, onlyInPod+isReady) })
}

func expectGracePeriodToEnd(t *testing.T, status string) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), webVM(webLabel, "", isReady))
	o := manifestIn(t, "blue", webVM(webLabel, "", migrationArrived+status))[0]
	o.VM.Grace.Period = 300 * time.Millisecond
	l.set(o)
	testenv.Eventually(t, "the member leaves", func() error {
		l.drain()
		if members := l.balancer("web").Members; len(members) > 0 {
			return fmt.Errorf("the members are %s", members)
		}
		return nil
	})
}
