package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// textOf returns all sentences of a trace.
func textOf(t api.Trace) string {
	text := slices.Clone(t.Notes)
	for _, w := range []*api.Way{&t.Request, t.Answer} {
		if w != nil {
			for _, step := range w.Steps {
				text = append(text, step.Does)
			}
			text = append(text, w.End)
		}
	}
	return strings.Join(text, "\n")
}

func TestATraceDoesNotNameAnInterfaceThatItOnlyAssumes(t *testing.T) {
	for _, kind := range []model.NetworkType{model.NetworkVXLAN, model.NetworkVLAN} {
		for _, interfaces := range [][]string{{"tap-other"}, {"tap-other", "tap-z"}} { // b is stopped, or behind the second
			s := newSite(kind)
			s.unbind(1, 1, s.network.VLAN())
			s.workers[1].Unbound = nil
			for _, name := range interfaces {
				s.workers[1].Unbound = append(s.workers[1].Unbound, model.UnboundInterface{Name: name, Bridge: model.BridgeIntegration, Tag: s.network.VLAN()})
			}
			got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: "b", Protocol: model.ProtocolICMP})
			if text := textOf(got); err != nil || !got.Works || strings.Contains(text, "tap-other") || !strings.Contains(text, "interface tap-a is bound") {
				t.Errorf("%s with %v: works %t, error %v:\n%s", kind, interfaces, got.Works, err, text)
			}
		}
	}
}

func TestALiveTraceTrustsOnlyWhatTheSwitchHasLearnedAboutTheVM(t *testing.T) {
	s := newSite(model.NetworkVXLAN)
	s.unbind(1, 1, 0)
	for mac, own := range map[model.MAC]bool{s.b.MAC: true, {2, 9}: false} {
		f := newFabric(t.Context(), s.sources(t))
		f.readsSwitches = true
		b := f.integration(s.nodes["w2"])
		b.Ports[len(b.Ports)-1].Number = 7
		b.Rules = append(b.Rules, trace.Rule{Owner: learned, Rule: flow.Rule{
			Table: flow.TableLearned, Match: flow.Match{EthDst: mac}, Actions: []flow.Action{flow.Output{Port: flow.NumberedPort(7)}},
		}})
		f.notePlug(s.b)
		if named, guessed := strings.Contains(fmt.Sprint(f.notes), "tap-b"), f.plugOf(s.b).guessed; named != own || guessed == own {
			t.Errorf("%s is learned: guessed %t, notes %q", mac, guessed, f.notes)
		}
	}
}

func TestOnlyAFailingTraceSaysWhatItsObjectsWaitFor(t *testing.T) {
	s := routedSite()
	s.add(&model.LoadBalancer{Name: "lb", NetworkID: "m", VIP: ip(10, 0, 2, 100), Members: []netip.Addr{s.b.IP, ip(10, 0, 2, 99)},
		Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))}}},
		&model.LoadBalancerStatus{Name: "lb", Life: 1, GroupID: flow.GroupIDMin})
	for port, works := range map[uint16]bool{80: true, 81: false} {
		got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: "lb", Protocol: model.ProtocolTCP, Port: port})
		if noted := strings.Contains(fmt.Sprint(got.Notes), "of load balancer lb are missing"); err != nil || got.Works != works || noted == works {
			t.Errorf("port %d: works %t, error %v, notes %q", port, got.Works, err, got.Notes)
		}
	}
}

func TestATraceSaysThatItsRulesLackARecentChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(model.NetworkVXLAN)
		sources := s.sources(t) // Its engine has stopped at revision 1.
		for revision, want := range map[int64]bool{1: false, 2: true} {
			db := state.New()
			if err := db.Replace(revision, s.objects); err != nil {
				t.Fatal(err)
			}
			sources.DB = db.Snapshot()
			start := time.Now()
			got, err := Trace(t.Context(), sources, api.TraceQuery{From: "a", To: "b", Protocol: model.ProtocolICMP})
			waited := time.Since(start) > 0
			if err != nil || waited != want || strings.Contains(textOf(got), "still computing") != want {
				t.Errorf("revision %d: waited %t, error %v:\n%s", revision, waited, err, textOf(got))
			}
		}
	})
}
