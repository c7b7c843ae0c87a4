package kubernetes

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestANewLeaderReconcilesChangedVMsFirst(t *testing.T) {
	const vms = 50
	instance := func(i int) string {
		return instanceYAML(fmt.Sprint("vm-", i), "app", fmt.Sprintf("02:00:00:00:00:%02x", i), true, webLabel)
	}
	l := newTeamLab(t)
	l.apply("", file(t, "nodes.yaml"))
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.0.0.0/24}"))
	for i := range vms {
		l.apply("blue", instance(i))
	}
	l.replaceSession(l.cluster)
	l.gate.held = map[subject]bool{}
	urgent := map[string]bool{}
	change := func(i int, status string) {
		o := manifestIn(t, "blue", strings.Replace(instance(i), "nodeName: w1", status, 1))[0]
		urgent[o.Path()] = true
		l.set(o)
	}
	change(vms, "nodeName: w1")
	change(7, "nodeName: w2")
	change(8, "nodeName: w1, activePods: {new: w1}")
	l.openGate()
	change(vms+1, "nodeName: w1")
	change(9, "nodeName: w2")

	limit := 2 * (len(urgent) + 1) // the Network has a turn too
	turns := 0
	for l.queue.Len() > 0 {
		x, _ := l.queue.Get()
		l.queue.Done(x)
		if x.kind != model.KindPort {
			continue
		}
		if turns++; urgent[x.key] && turns > limit {
			t.Errorf("%s have turn %d", x, turns)
		}
	}
	if turns != vms+2 {
		t.Errorf("%d VMs were queued, want %d", turns, vms+2)
	}
}

func TestSlowListsDoNotSkipTheComparisonWithPorts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := sourcetest.New(t).Cache
		for k, delay := range map[*source.Kind]time.Duration{source.Machines: time.Minute, source.PortViews: time.Minute + listTimeout/2} {
			objects.SetListed(k, false)
			time.AfterFunc(delay, func() { objects.SetListed(k, true) })
		}
		r := restorer{inputs: &source.Inputs{Cache: objects, DB: state.New()}}
		if !r.awaitLists(t.Context(), false, true) {
			t.Error("the leader has not waited for the Ports")
		}
	})
}

func TestAnExpiredWatchIsFollowedByAValidList(t *testing.T) {
	s := newAPIServer(t)
	s.old = true
	expire := make(chan struct{})
	var garbled atomic.Bool
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		switch query := r.URL.Query(); {
		case r.URL.Path != folder(source.Routers) || query.Has("sendInitialEvents"):
			return false
		case query.Has("watch"):
			select {
			case <-expire:
				fmt.Fprint(w, `{"type": "ERROR", "object": {"kind": "Status", "status": "Failure", "reason": "Expired", "code": 410}}`)
			case <-r.Context().Done():
			}
		case garbled.Load():
			fmt.Fprint(w, "{}")
		default:
			return false
		}
		return true
	}
	s.apply(router1("a"))
	w := watching(t, s.kubeconfig())
	until(t, "the first list", hasRouter("a", true))
	garbled.Store(true)
	s.delete(source.Routers, "a")
	close(expire)
	untilReason(t, w, "not a list")
	until(t, "the router stays", hasRouter("a", true))
	garbled.Store(false)
	until(t, "the second list", hasRouter("a", false))
}
