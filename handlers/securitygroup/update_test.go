package securitygroup_test

import (
	"testing"

	"pgregory.net/rapid"

	"kvnet/internal/test/testseed"
)

const (
	shortUpdates = 6
	longUpdates  = 30
)

// While some rules and members of random groups are replaced, what is open before and after
// that stays open, and what is closed stays closed.
func TestAnUpdateNeitherClosesNorOpensWhatItDoesNotChange(t *testing.T) {
	t.Parallel()
	onBothKindsOfBridge(t, updatesChangeNothingElse)
}

func updatesChangeNothingElse(t *testing.T, w1 *worker) {
	rounds := longUpdates
	if testing.Short() {
		rounds = shortUpdates
	}
	c := newTestbed(w1)
	before := []setup{{}, {}}
	c.write(before)
	c.install()
	port := uint16(0)
	fresh := func(x connection) connection {
		port++
		x.ClientPort = 10000 + port%50000
		return x
	}
	sent := map[bool]int{}
	first := (int(testseed.Get(t)) - 1) * rounds
	for seed := first; seed < first+rounds; seed++ {
		u := rapid.Custom(func(t *rapid.T) update { return drawUpdate(t, before) }).Example(seed)
		var old, more []packet // of connections that exist when the update begins, and of others
		for _, x := range u.connections {
			for network, after := range u.after {
				open, certain := before[network].keeps(after, x.request)
				if !certain {
					continue
				}
				if open {
					old = append(old, packet{of: fresh(x), network: network, passes: true})
				}
				more = append(more, packet{of: x, network: network, passes: open})
			}
		}
		play := func(step int, packets []packet) {
			for i := range packets {
				packets[i].step = step
				sent[packets[i].passes]++
			}
			if err := c.judge(packets); err != nil {
				t.Fatalf("update %d: %v\nbefore: %s\nafter: %s", seed, err, text(before), text(u.after))
			}
		}
		play(asks, old)
		play(answers, old)
		c.write(u.after)
		c.bind()
		done := make(chan error, 1)
		go func() { done <- c.replaceRules() }()
		for updating := true; updating; {
			select {
			case err := <-done:
				if err != nil {
					t.Fatal(err)
				}
				updating = false // once more by the new rules
			default:
			}
			play(asksOn, old)
			play(answersOn, old)
			for i := range more {
				more[i].of = fresh(more[i].of)
			}
			play(asks, more)
		}
		before = u.after
	}
	t.Logf("%d packets passed, %d were dropped", sent[true], sent[false])
}

// update is what the setups of all networks become, and connections to watch meanwhile.
type update struct {
	after       []setup
	connections []connection
}

func drawUpdate(t *rapid.T, before []setup) (u update) {
	for network, old := range before {
		s := drawSetup(t, bridges[network].network)
		for _, g := range groupsOf[bridges[network].network] {
			if rapid.Bool().Draw(t, "keep the rules") {
				s.Rules[g] = old.Rules[g]
			}
		}
		for _, a := range machines {
			if rapid.Bool().Draw(t, "keep the groups") {
				s.Groups[a] = old.Groups[a]
			}
		}
		u.after = append(u.after, s)
	}
	ports := edges(append(u.after, before...))
	u.connections = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) connection { return drawConnection(t, ports) }), 30, 30).Draw(t, "connections")
	return u
}
