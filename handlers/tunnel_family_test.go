package handlers_test

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// moveTunnelsToIPv6 gives all nodes an IPv6 dataIp that ends like their former one.
func moveTunnelsToIPv6(l *handlertest.Lab) state.View {
	db := l.DB.Snapshot()
	policy := model.Policy{}
	if db.Policy() != nil {
		policy = *db.Policy()
	}
	policy.TunnelFamily = model.IPv6
	l.Put(&policy)
	for n := range db.Nodes() {
		moved := *n
		moved.DataIP = netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 0, 0xf1, 15: n.DataIP.As4()[3]})
		l.Put(&moved)
	}
	return l.DB.Snapshot().View
}

func TestTheDumpsOfIPv6TunnelsAreWhatTheHandlersCompute(t *testing.T) {
	const file = "testdata/ipv6-tunnels.txt"
	example, plain := moveTunnelsToIPv6(guardedPageState(t)), moveTunnelsToIPv6(plainPageState(t))
	ipv4Field := regexp.MustCompile(`.*tun_(src|dst).*`)
	var got strings.Builder
	for _, h := range all.Handlers() {
		db := example
		if h.Name == "plain" {
			db = plain
		}
		text := dump(t, db, h)
		if rule := ipv4Field.FindString(text); rule != "" {
			t.Errorf("%s has a rule for IPv4 tunnels: %s", h.Name, rule)
		}
		if !slices.Contains([]string{"plain", "reach", "tenant"}, h.Name) { // the others name tunnels in the same ways
			continue
		}
		title := ""
		for line := range strings.Lines(text) {
			if strings.HasPrefix(line, "#") {
				title = line
			} else if strings.Contains(line, "tun_ipv6_") {
				got.WriteString(title + line)
				title = ""
			}
		}
	}
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got.String() != readFile(t, file) {
		t.Errorf("%s is not what the handlers compute: run go test ./handlers -run Dumps -update, and read the diff", file)
	}
}

// computeAll returns the text of all rules, and of all that owners wait for.
func computeAll(db state.View) (rules, waits string) {
	var ruleText, waitText strings.Builder
	desired.Compute(db, func(_ flow.Owner, set flow.Set) {
		for _, r := range set.Rules {
			ruleText.WriteString(r.String() + "\n")
		}
		for _, p := range set.Problems {
			waitText.WriteString(p.Message + "\n")
		}
	}, all.Handlers()...)
	return ruleText.String(), waitText.String()
}

func TestNoTunnelLeadsToANodeOfTheOtherFamily(t *testing.T) {
	for family, c := range map[model.Family]struct{ address, foreignField string }{
		model.IPv4: {"2001:db8:f1::9", `tun_ipv6_`},
		model.IPv6: {"10.0.0.9", `tun_(src|dst)`},
	} {
		l := guardedPageState(t)
		if family == model.IPv6 {
			moveTunnelsToIPv6(l)
		}
		foreign := handlertest.Node(model.NodeWorker, "foreign", 9)
		foreign.DataIP = netip.MustParseAddr(c.address)
		l.Put(foreign, &model.Port{NetworkID: "vx1", MAC: model.MAC{2, 0, 0, 0, 0, 9}, DeviceID: foreign.IntegrationBridge})
		rules, waits := computeAll(l.DB.Snapshot().View)
		if rule := regexp.MustCompile(".*" + c.foreignField + ".*").FindString(rules); rule != "" {
			t.Errorf("with %s tunnels there is the rule %s", family, rule)
		}
		if want := "an " + family.String() + " dataIp on node foreign"; !strings.Contains(waits, want) {
			t.Errorf("nothing waits for %q:\n%s", want, waits)
		}
	}
}

func TestAnSTTNetworkWaitsWhileTunnelsHaveIPv6(t *testing.T) {
	l := guardedPageState(t)
	n := *l.DB.Snapshot().Network("vx1")
	n.Type = model.NetworkSTT
	l.Put(&n)
	const output = `output:"stt"`
	if rules, _ := computeAll(l.DB.Snapshot().View); !strings.Contains(rules, output) {
		t.Fatal("no rule uses STT over IPv4")
	}
	rules, waits := computeAll(moveTunnelsToIPv6(l))
	if strings.Contains(rules, output) || !strings.Contains(waits, "STT needs IPv4") {
		t.Errorf("a rule uses STT: %t; the rules wait for:\n%s", strings.Contains(rules, output), waits)
	}
}
