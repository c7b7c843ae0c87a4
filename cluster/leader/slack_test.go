package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAGatewayThatIsLostAsOverloadBeginsGetsTheSlack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slack time.Duration
		d := &Decider{lost: map[string]loss{}}
		d.c.CutGrace = 3 * time.Second
		d.c.Slack = func() time.Duration { return slack }
		d.noteLost(&model.NodeStatus{Hostname: "gw", State: model.NodeIncomplete})
		slack = 4 * time.Second
		for graces, wait := range []time.Duration{d.c.CutGrace, slack} {
			time.Sleep(wait)
			d.forgetLost(state.New().Snapshot())
			if got := d.lost["gw"].graces; got != graces {
				t.Fatalf("after another %s, %d graces are over, want %d", wait, got, graces)
			}
		}
	})
}
