package health

import (
	"net/netip"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
)

func TestANewInstanceIsCheckedAtOnceAndEverySecond(t *testing.T) {
	during(t, &model.HealthCheck{Type: model.CheckTCP, Port: new(int32(80)), Interval: new(int32(5))}, func(w *world) {
		start := func(instance string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			lb := *w.DB.Snapshot().LoadBalancer("lb")
			lb.Members, lb.Instances = []netip.Addr{first}, map[netip.Addr]string{first: instance}
			w.Put(&lb)
			w.Put(decide.Checked(&lb, w.DB.Snapshot().LoadBalancerStatus("lb"), nil))
		}
		start("a")
		w.expect("it listens", time.Second/2, model.MemberHealth{IP: first, State: model.MemberUp, Instance: "a", Passed: true})

		w.find(first, errRefused)
		w.expect("one failure", time.Second, model.MemberHealth{IP: first, State: model.MemberUp, Instance: "a", Passed: true})
		start("b")
		w.expect("restarted with the same address", time.Second/2, model.MemberHealth{IP: first}.For("b"))
		w.expect("it boots", 9*time.Second, model.MemberHealth{IP: first}.For("b"))
		w.expect("three failures at the interval", time.Second,
			model.MemberHealth{IP: first, State: model.MemberDown, Reason: errRefused.Error(), Instance: "b", Draining: true})
		w.find(first, nil)
		w.expect("one success is enough", time.Second, model.MemberHealth{IP: first, State: model.MemberUp, Instance: "b", Passed: true})
	})
}
