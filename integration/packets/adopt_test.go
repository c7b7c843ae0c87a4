package packets

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/southbound/flow"
)

const (
	onosApplication = 0x00b5
	onosCookies     = "0x00b5000000000000/0xffff000000000000"
	onosGroup       = 0x51d0_0000
	foreignCookie   = 0x77
)

// onTheirWay is how many answers may be on their way, on a busy machine, when a switch is adopted.
// ONOS translates in another conntrack zone, so they find no translation any more.
const onTheirWay = 5

// Switches that ONOS has left, under traffic through SNAT and a balancer: the
// take-over loses no packet and leaves nothing of ONOS's.
func TestAdoptionLosesNoPacket(t *testing.T) {
	testenv.Alone(t)
	w := newWorld(t, lab.FlatConfig{Workers: 2}, harness.Options{})
	w.connect(vmA, vmB)
	vip := netip.MustParseAddr("192.168.20.250")
	for _, v := range []vm{vmA, vmB} {
		harness.ServeUDP(t, w.Host(v.name).NS, netip.AddrPortFrom(netip.MustParseAddr(v.ip), 53))
	}
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/loadbalancer", map[string]any{
		"name": "lb1", "vip": vip.String(), "networkId": vmA.network, "members": []string{vmA.ip, vmB.ip}, "rules": []map[string]any{portRuleOf("UDP", 53)},
	})
	public := netip.MustParseAddr("172.16.0.150")
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/floating-ip", map[string]any{
		"id": "f1", "routerName": "r1", "networkName": "ext-net", "floatingIp": public.String(), "fixedIp": vip.String(),
	})
	w.waitRules("rules of the floating IP", func(rules []ovs.Flow) error {
		if !slices.ContainsFunc(rules, func(f ovs.Flow) bool { return f.Has("arp_tpa=" + public.String()) }) {
			return fmt.Errorf("no rule answers for it")
		}
		return nil
	})
	w.waitRules("rules of the balancer", func(rules []ovs.Flow) error {
		if !slices.ContainsFunc(rules, func(f ovs.Flow) bool { return strings.Contains(f.Actions, "group:") }) {
			return fmt.Errorf("no rule leads to a group")
		}
		return nil
	})

	if err := probe.AskUDP(w.within(soon), w.ext.NS, 0, netip.AddrPortFrom(public, 53)); err != nil {
		t.Fatal(err)
	}
	w.waitInstalled()
	if err := w.Kill(); err != nil {
		t.Fatal(err)
	}
	w.Relay.Hold(w.names()...)
	kept := w.becomeONOS()
	through := w.startTraffic(vmA)
	balanced, err := probe.StartUDP(w.ext.NS, netip.AddrPortFrom(public, 53), pulse)
	if err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, soon, "the balancer works by ONOS's rules", func() error {
		if n := balanced.Answered(); n < 10 {
			return fmt.Errorf("%d answers", n)
		}
		return nil
	})
	if err := w.Start(w.ctx); err != nil {
		t.Fatal(err)
	}
	w.letIn(w.names()...)
	w.WaitComplete(w.ctx)
	w.waitONOSDetected()
	before := w.rulesByBridge()
	for name, rules := range before {
		if n := countOfONOS(rules); n == 0 && len(rules) > 0 {
			t.Errorf("%s holds %d rules, none of them with ONOS's cookies", name, len(rules))
		}
	}

	dry := w.kvnetAdopt()
	for name, rules := range w.rulesByBridge() {
		if len(rules) != len(before[name]) || countOfONOS(rules) != countOfONOS(before[name]) {
			t.Errorf("%s: the dry run has changed something\n%s", name, dry)
		}
	}
	position := through.udp.Position()
	done := w.kvnetAdopt("--yes")
	harness.Eventually(t, soon, "traffic goes on", func() error {
		if n := through.udp.Position(); n < position+200 {
			return fmt.Errorf("%d packets", n-position)
		}
		return nil
	})
	through.expectLoss(t, lossGoal(onTheirWay))
	if r := balanced.Stop(); len(r.Lost) > lossGoal(0) || r.Err != nil {
		t.Errorf("the balancer lost packets: %s", r)
	}
	w.expectAdopted(kept, done)
	labels := map[string]int{} // by datapath id
	for _, b := range w.Controlled {
		for _, f := range w.flows(b.Node, b.Bridge) {
			if slices.Contains(labelTables, uint8(f.Table)) {
				labels[b.DPID.String()]++
			}
		}
	}
	for line := range strings.Lines(done) {
		if f := strings.Fields(line); len(f) == 6 && (f[3] != "1" || f[5] != strconv.Itoa(labels[f[0]])) {
			t.Errorf("more is removed than what was left behind, or more is added than SNAT's labels: %s", line)
		}
	}
	if t.Failed() {
		t.Logf("dry run:\n%s\nadoption:\n%s", dry, done)
	}
}

// waitONOSDetected waits until the server names ONOS's application for every switch. An adoption
// skips switches that it has not read yet.
func (w *world) waitONOSDetected() {
	w.t.Helper()
	harness.Eventually(w.t, soon, "the rules of ONOS are detected", func() error {
		var known struct {
			Switches []struct{ ID, LastError string }
		}
		if err := w.Read(w.ctx, "/kvnet/v1/switches", &known); err != nil {
			return err
		}
		if len(known.Switches) != len(w.Controlled) {
			return fmt.Errorf("%d switches are listed, want %d", len(known.Switches), len(w.Controlled))
		}
		for _, sw := range known.Switches {
			if !strings.Contains(sw.LastError, "0x00b5") {
				return fmt.Errorf("%s: %q doesn't name the application of the rules", sw.ID, sw.LastError)
			}
		}
		return nil
	})
}

func portRuleOf(protocol string, port int) map[string]any {
	return map[string]any{"protocol": protocol, "portRangeMin": port, "portRangeMax": port}
}

var (
	snatZone = regexp.MustCompile(`,?zone=\d{1,4}\b`) // those of balancers have five digits
	meterRef = regexp.MustCompile(`meter:\d+,`)
	groupRef = regexp.MustCompile(`group:(\d+)`)

	labelTables = []uint8{flow.TableGwReadLabel, flow.TableGwCheckLabel, flow.TableGwSenderLabel}
	skipLabel   = strings.NewReplacer(fmt.Sprintf("table=%d,", flow.TableGwReadLabel), fmt.Sprintf("table=%d,", flow.TableGwDrop))
)

// becomeONOS has all switches hold rules as ONOS would: the same ones with ONOS's cookies, SNAT in
// conntrack zone 0 and without labels, other groups and no meters, and some that it has left behind.
// It returns the number of rules by bridge that are somebody else's.
func (w *world) becomeONOS() map[string]int {
	w.t.Helper()
	kept := map[string]int{}
	for _, b := range w.Controlled {
		node := w.Node(b.Node)
		for _, table := range labelTables {
			if _, err := node.Ofctl(w.ctx, nil, "del-flows", b.Bridge, fmt.Sprint("table=", table)); err != nil {
				w.t.Fatal(err)
			}
		}
		rules := w.flows(b.Node, b.Bridge)
		groups, err := node.Groups(w.ctx, b.Bridge)
		if err != nil {
			w.t.Fatal(err)
		}
		ids := map[string]string{}
		text := "group_id=1372585983,type=all\n" // one that is left behind
		for i, g := range groups {
			ids[g.ID] = fmt.Sprint(onosGroup + i)
			text += "group_id=" + ids[g.ID] + ",type=" + g.Type
			for _, actions := range g.Buckets {
				if weight, rest, _ := strings.Cut(actions, ","); strings.HasPrefix(weight, "weight:") { // ONOS has equal ones
					actions = rest
				}
				text += ",bucket=actions=" + actions
			}
			text += "\n"
		}
		w.load(node, "add-groups", b.Bridge, text)
		text = ""
		for i, f := range rules {
			f.Actions = meterRef.ReplaceAllString(snatZone.ReplaceAllString(skipLabel.Replace(f.Actions), ""), "")
			f.Actions = groupRef.ReplaceAllStringFunc(f.Actions, func(g string) string { return "group:" + ids[strings.TrimPrefix(g, "group:")] })
			text += fmt.Sprintf("cookie=0x%x,%s\n", uint64(onosApplication)<<48|uint64(0x9e3779b9*uint32(i+1)), f)
		}
		text += fmt.Sprintf("cookie=0x%x,table=31,priority=41500,ip,nw_dst=10.99.0.1,actions=drop\n", uint64(onosApplication)<<48|1)
		text += fmt.Sprintf("cookie=0x%x,table=99,priority=1,actions=drop\n", foreignCookie)
		kept[b.Name()] = 1
		if _, err := node.Ofctl(w.ctx, nil, "del-flows", b.Bridge, fmt.Sprint("table=", flow.TableGwEmptyZones)); err != nil { // w.flows omits these
			w.t.Fatal(err)
		}
		w.load(node, "add-flows", b.Bridge, text)
		for _, g := range groups {
			if _, err := node.Ofctl(w.ctx, nil, "del-groups", b.Bridge, "group_id="+g.ID); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	return kept
}

// load hands a text to ovs-ofctl.
func (w *world) load(node *lab.Node, command, bridge, text string) {
	w.t.Helper()
	file := filepath.Join(w.Dir, "load")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	if _, err := node.Ofctl(w.ctx, nil, command, bridge, file); err != nil {
		w.t.Fatal(err)
	}
}

func countOfONOS(rules []ovs.Flow) (n int) {
	for _, f := range rules {
		if f.Cookie>>48 == onosApplication {
			n++
		}
	}
	return n
}

// kvnetAdopt calls the command, which must succeed.
func (w *world) kvnetAdopt(args ...string) string {
	w.t.Helper()
	return w.kvnet(append([]string{"adopt", "--cookie", onosCookies}, args...)...)
}

// kvnet calls a client command, which must succeed.
func (w *world) kvnet(args ...string) string {
	w.t.Helper()
	binary, err := server.Binary()
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(w.ctx, soon)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, append(args, "--url", "http://"+w.REST)...)
	cmd.Env = append(os.Environ(), "KVNET_PASSWORD=rocks")
	out, err := cmd.CombinedOutput()
	if err != nil {
		w.t.Errorf("kvnet %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// expectAdopted checks that the switches hold nothing but kvnet's rules and
// groups, and somebody else's rules.
func (w *world) expectAdopted(kept map[string]int, said string) {
	w.t.Helper()
	for _, b := range w.Controlled {
		others := 0
		for _, f := range w.flows(b.Node, b.Bridge) {
			switch {
			case f.Cookie == foreignCookie:
				others++
			case f.Cookie>>56 != 0x6b:
				w.t.Errorf("%s still holds %s (cookie 0x%x)\n%s", b.Name(), f, f.Cookie, said)
			}
		}
		if others != kept[b.Name()] {
			w.t.Errorf("%s holds %d rules of somebody else, want %d", b.Name(), others, kept[b.Name()])
		}
		groups, err := w.Node(b.Node).Groups(w.ctx, b.Bridge)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, g := range groups {
			if strings.HasPrefix(g.ID, "1372") { // 0x51d0…
				w.t.Errorf("%s still holds group %+v\n%s", b.Name(), g, said)
			}
		}
	}
}
