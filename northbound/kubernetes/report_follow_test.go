package kubernetes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// statusLab is a teamLab with a reporter. That reads a copy of the state, to which the test adds the leader's decisions.
type statusLab struct {
	*teamLab
	decided  *state.DB
	stored   *state.Subscription
	problems []*model.Problem
	shown    map[types.UID]string
}

func newStatusLab(t *testing.T) *statusLab {
	l := &statusLab{teamLab: newTeamLab(t), shown: map[types.UID]string{}}
	l.whole = true
	l.journal.patience = time.Hour
	l.reporter.problems = func() waitsByObject { return byObject(l.problems) }
	l.stored, _ = l.db.Subscribe()
	t.Cleanup(l.stored.Close)
	l.decided = l.db.Snapshot().Fork()
	l.reporter.tracker.Close()
	l.reporter.follow(&source.Inputs{Cache: l.inputs.Cache, DB: l.decided})
	l.apply("", example(t, "provider-network.yaml")+"  routedPrefixes: [10.0.0.0/8]\n", file(t, "nodes.yaml"))
	return l
}

// copyState takes over what was stored, and adds events.
func (l *statusLab) copyState(events ...state.Event) {
	_, changes := l.stored.Take()
	for _, c := range changes {
		events = append(events, state.Event{Kind: c.Kind, Key: c.Key, Object: c.New})
	}
	if err := l.decided.Apply(l.decided.Snapshot().Revision()+1, events); err != nil {
		l.t.Fatal(err)
	}
}

func (l *statusLab) elect(router, failedGateway string) {
	l.copyState()
	db := l.decided.Snapshot().View
	if r := db.Router(router); r != nil {
		l.copyState(state.Event{Kind: model.KindRouterStatus, Key: router, Object: &model.RouterStatus{
			Name: router, Life: r.Created, Gateway: "gw1", FailedGateway: failedGateway,
			PeerMAC: model.MAC{2}, PeerIP: cmp.Or(r.Peer, &model.PeerRouter{}).IP, Routed: decide.NewPrefixClaims(db).Claim(r),
		}})
	}
}

var transitionTime = regexp.MustCompile(`"lastTransitionTime":"[^"]*"`)

func patchText(patch any) string {
	raw, _ := json.Marshal(patch)
	return transitionTime.ReplaceAllString(string(raw), "")
}

// round returns the objects whose status was computed.
func (l *statusLab) round() (computed []string) {
	l.copyState()
	r := l.reporter
	for r.round(); r.statuses.Len() > 0; {
		t, _ := r.statuses.Get()
		if e := r.evaluate(t); e.object != nil {
			l.shown[e.object.UID] = patchText(e.patch)
			computed = append(computed, e.object.String())
		}
		r.statuses.Done(t)
	}
	slices.Sort(computed)
	return computed
}

func (l *statusLab) compareWithFullComputation(step string) {
	waits := waitsByObject{}
	for _, p := range l.problems {
		waits[p.Object] = append(waits[p.Object], p)
	}
	refusals, existing := map[types.UID]string{}, 0
	for _, f := range l.journal.said {
		maps.Copy(refusals, f.refusals)
	}
	for _, k := range slices.DeleteFunc(slices.Clone(source.Kinds), func(k *source.Kind) bool { return !k.Reports && k.Makes == "" }) {
		for _, o := range l.latest().All(k) {
			existing++
			in := l.statusInput(o)
			in.DB = l.decided.Snapshot()
			in.waits = waits
			if in.refusal = refusals[o.UID]; o.Err != nil {
				in.refusal = o.Complaint()
			}
			if patch := evaluate(o, in).patch; patchText(patch) != l.shown[o.UID] {
				l.t.Fatalf("after %s, %s has\n%s, want\n%s", step, o, l.shown[o.UID], patchText(patch))
			}
		}
	}
	wantEqual(l.t, "followed objects", l.reporter.tracker.Len(), fmt.Sprint(existing))
}

// statusVersions returns several versions of objects that depend on each other.
func statusVersions(t *testing.T) []*source.Object {
	all := manifest(t, strings.Join([]string{
		file(t, "networks.yaml"), file(t, "vm.yaml"), file(t, "onos.yaml"), file(t, "nodes.yaml"),
		"{kind: VirtualRouter, metadata: {name: router-1}, spec: {name: router-1}}",
		`{kind: VirtualRouter, metadata: {name: twin}, spec: {name: router-1, mac: "fe:00:00:00:00:07"}}`,
		example(t, "provider-network.yaml") + "  routedPrefixes: [10.10.0.0/16]\n",
	}, "\n---\n"))
	for i, namespace := range []string{"blue", "red"} {
		web := instanceYAML("web-1", "app", nthMAC(i), true, webLabel)
		all = append(all, manifestIn(t, namespace, strings.Join([]string{
			teamYAML(team.KindRouter, "edge", "{networks: [app, db], external: outside, routeExternal: true}"),
			teamYAML(team.KindSecurityGroup, "web", badSelector),
			strings.Replace(web, "name: net,", "name: net, state: down,", 1), strings.Replace(web, "status: {", "status: {phase: Failed, ", 1),
			example(t, "team.yaml"), web,
		}, "\n---\n"))...)
	}
	return all
}

func TestStatusesThatFollowChangesEqualAFullComputation(t *testing.T) {
	l, random, versions := newStatusLab(t), rand.New(rand.NewPCG(1, 2)), statusVersions(t)
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	for i := range 1500 {
		o, router := *versions[random.IntN(len(versions))], pick("blue/edge", "red/edge", "router-1")
		action := pick("apply", "apply", "apply", "apply", "apply", "delete", "elect", "wait")
		switch action {
		case "apply":
			if o.Spec != nil {
				o.Spec = new(*o.Spec)
			}
			l.set(&o)
		case "delete":
			l.unset(l.latest().At(o.Kind, o.Path()))
		case "elect":
			l.elect(router, pick("", "gw2"))
		case "wait":
			l.problems = []*model.Problem{{Code: model.CodeWaiting, Object: model.Ref{Kind: model.KindRouter, Key: router}, Message: pick("a", "b")}}[:random.IntN(2)]
		}
		if random.IntN(2) == 0 {
			l.round() // before the change is reconciled
		}
		if l.drain(); random.IntN(4) > 0 {
			l.round()
			l.compareWithFullComputation(fmt.Sprint("step ", i, ", ", action, " ", &o))
		}
	}
}

func TestARoutedRouterComputesNoStatusOfOtherTeams(t *testing.T) {
	l := newStatusLab(t)
	for i := range 10 {
		namespace := fmt.Sprint("t", i)
		l.apply("", namespaceYAML(namespace, "{}"))
		l.round()
		l.apply(namespace, teamYAML(team.KindNetwork, "app", fmt.Sprintf("{cidr: 10.1.%d.0/24}", i)),
			teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside, routeExternal: true}"))
		l.elect(namespace+"/edge", "")
		wantEqual(t, "computed", l.round(), fmt.Sprintf("[Network %s/app NetworkAttachmentDefinition %[1]s/app ProviderNetwork outside Router %[1]s/edge]", namespace))
		wantEqual(t, "computed when idle", l.round(), "[]")
		l.refused(l.shown[l.latest().At(source.TeamKinds[team.KindRouter], namespace+"/edge").UID], `"reason":"Ready"`)
	}
}

func TestAnObjectThatIsDeletedWhileInvalidLeavesNothingStored(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", router1("a"))
	l.apply("", "{kind: VirtualRouter, metadata: {name: a}, spec: {name: a}}")
	wantEqual(t, "while invalid", l.db.Snapshot().Keys(model.KindRouter), "[a]")
	l.delete(source.Routers, "a")
	wantEqual(t, "afterwards", l.db.Snapshot().Keys(model.KindRouter), "[]")
}

func byObject(problems []*model.Problem) waitsByObject {
	out := waitsByObject{}
	for _, p := range problems {
		out[p.Object] = append(out[p.Object], p)
	}
	return out
}
