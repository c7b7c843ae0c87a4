package connections

import (
	"testing"
	"time"

	"kvnet/handlers"
	"kvnet/model/connlog"
)

func sourcesWithRate(rate uint32) connlog.Sources {
	s := testSources()
	for mac, p := range s.Ports {
		p.Rate = rate
		s.Ports[mac] = p
	}
	return s
}

func TestOnlyBusyFlowsAreMutedAndNoNamespaceTakesAnothersRules(t *testing.T) {
	sources := sourcesWithRate(100)
	busy := newBusyFlows()
	send := func(port handlers.Subject, packets int) (rules int) {
		for sourcePort := range 2 * maxMutesOfPort {
			for range packets {
				if _, ok := busy.mute(packetOf(port, sourcePort, 0), sources); ok {
					rules++
				}
			}
		}
		return rules
	}
	loud := 0
	for port := range quiet {
		loud += send(port, 20)
	}
	if got, want := [...]int{loud, send(quiet, 9), send(quiet, 1)}, [...]int{maxMutesOfNamespace, 0, maxMutesOfPort}; got != want {
		t.Errorf("the loud namespace, slow flows and busy flows get %v rules, want %v", got, want)
	}
}

func TestANewRateMarksOnlyThePortsThatMayHaveLostLines(t *testing.T) {
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		f.Update(sourcesWithRate(10))
		f.receive(packetOf(1, 1, 0))
		for i := range 10 {
			f.receive(packetOf(quiet, i, 0))
		}
		f.Update(sourcesWithRate(9))
		text := f.after(time.Second)
		expectCount(t, text, `"lost"`, 1)
		expectCount(t, text, `"lost":1,"reason":"rate","namespace":"quiet","vm":"vm","network":"quiet/net","mac":"00:00:00:00:00:14","uncounted":true}`, 1)
	})
}
