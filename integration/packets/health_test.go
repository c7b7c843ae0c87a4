package packets

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// A member whose service is stopped gets no new connections until it is back; if that is so of all,
// all get them. The service that is checked is none that the members' security groups let anybody to.
func TestHealthChecks(t *testing.T) {
	t.Parallel()
	if *inside != "FLAT" {
		t.Skip("it has a tunnel network anyway")
	}
	flat := []vm{{"fa", "flat1", "w1", vmAMAC, "192.168.10.11", "192.168.10.1"}, {"fb", "flat1", "w2", vmBMAC, "192.168.10.12", "192.168.10.1"}}
	vx := []vm{{"xa", "vx1", "w1", vmCMAC, "10.10.0.11", "10.10.0.1"}, {"xb", "vx1", "w2", vmDMAC, "10.10.0.12", "10.10.0.1"}}
	plain := newWorldOf(t, lab.FlatConfig{Workers: 2, ControlledPhysical: true}, harness.Options{SecurityGroups: server.Default},
		network{id: "flat1", subnet: "192.168.10"}, network{id: "vx1", subnet: "10.10.0", tunnel: "VXLAN", segment: 1000})
	plain.connect(slices.Concat(flat, vx)...)
	w := newBalancerWorld(plain, flat, vx[0])
	w.serveBalanced(vx[1])
	groups := &groupsWorld{world: plain}
	web := rule("ingress", "80-80", "")
	web["protocol"] = "TCP"
	groups.rules("web", web, rule("egress", "", ""))
	stop := map[string]func(){}
	for _, v := range slices.Concat(flat, vx) {
		groups.join(v, "web")
		stop[v.name] = w.serveHealth(v)
	}

	web8080 := func(remote string) map[string]any {
		r := rule("ingress", "8080-8080", remote)
		r["protocol"] = "TCP"
		return r
	}

	tunnel := *w
	tunnel.members = vx
	one, two := w.balancer(), tunnel.second()
	one.healthCheck = map[string]any{"type": "HTTP", "port": 8080, "path": "/healthy", "interval": 1, "timeout": 1, "healthyAfter": 1}
	two.healthCheck = map[string]any{"type": "TCP", "port": 8080, "interval": 1, "timeout": 1, "healthyAfter": 1}
	one.rules = append(one.rules, portRule("TCP", 8080))
	w.create(one)
	w.create(two)
	expect := func(when string, a, b string, members ...int) { // states of the first and second members, and who is used
		t.Helper()
		w.expectStates(when, one, a, b)
		w.expectStates(when, two, a, b)
		var flats, tunnels []string
		for _, i := range members {
			flats, tunnels = append(flats, flat[i].ip), append(tunnels, vx[i].ip)
		}
		w.waitGroups(gw1, flats, tunnels)
		for _, c := range []struct {
			from vm
			to   balancer
			all  []vm
		}{{vx[0], one, flat}, {flat[0], two, vx}} {
			got := w.ask(20, w.Host(c.from.name), netip.MustParseAddr(c.from.ip), netip.AddrPortFrom(netip.MustParseAddr(c.to.vip), 80))
			var used []vm
			for _, i := range members {
				used = append(used, c.all[i])
			}
			w.expectSpread(got, 1, used...)
		}
	}
	expect("all serve", "UP", "UP", 0, 1)

	// A client that members see with the gateway address doesn't pass for a check.
	enter := func() error { return w.dialFrom(flat[1], 600, one.vip+":8080") }
	if enter() == nil {
		t.Error("a client gets in as a health check does")
	}
	groups.rules("web", web, rule("egress", "", ""), web8080(flat[0].gateway+"/32"))
	harness.Eventually(t, soon, "a client that a rule lets in", enter)
	groups.rules("web", web, rule("egress", "", ""))

	stop["fa"]()
	stop["xa"]()
	expect("one is stopped", "DOWN", "UP", 1)
	w.expectOutside(flat[0]) // a member that is DOWN keeps connections of its own
	w.expectOutside(vx[0])
	stop["fb"]()
	stop["xb"]()
	expect("all are stopped", "DOWN", "DOWN", 0, 1)
	w.serveHealth(flat[0])
	w.serveHealth(vx[0])
	expect("one is back", "UP", "DOWN", 0)
	two.healthCheck = map[string]any{"type": "PING", "interval": 1, "timeout": 1, "healthyAfter": 1}
	w.update(two)
	w.expectStates("pings", two, "UP", "UP")
}

// serveHealth starts what checks of a VM ask.
func (w *balancerWorld) serveHealth(v vm) (stop func()) {
	w.t.Helper()
	var ln net.Listener
	if err := w.Host(v.name).NS.Bind(func() (err error) {
		ln, err = net.Listen("tcp4", v.ip+":8080")
		return err
	}); err != nil {
		w.t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(a http.ResponseWriter, q *http.Request) {
		if q.URL.Path != "/healthy" {
			a.WriteHeader(http.StatusNotFound)
		}
	})}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(ln)
	}()
	stop = func() {
		_ = s.Close()
		<-done
	}
	w.t.Cleanup(stop)
	return stop
}

// dialFrom has a VM connect from one of its ports.
func (w *balancerWorld) dialFrom(v vm, port int, to string) error {
	var conn net.Conn
	err := w.Host(v.name).NS.Do(func() (err error) {
		d := net.Dialer{LocalAddr: &net.TCPAddr{Port: port}, Timeout: never / 2}
		conn, err = d.DialContext(w.ctx, "tcp4", to)
		return err
	})
	if err != nil {
		return err
	}
	return conn.Close()
}

// expectStates waits until a balancer shows these states of its members.
func (w *balancerWorld) expectStates(when string, b balancer, want ...string) {
	w.t.Helper()
	harness.Eventually(w.t, soon, when+": states of the members of "+b.name, func() error {
		status, text, err := w.Do(w.ctx, http.MethodGet, server.ObjectPath("loadbalancer", b.name), nil)
		var shown struct{ MemberStates []struct{ State string } }
		if err == nil {
			err = json.Unmarshal(text, &shown)
		}
		if err != nil {
			return fmt.Errorf("%d %s: %w", status, text, err)
		}
		var got []string
		for _, m := range shown.MemberStates {
			got = append(got, m.State)
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s, want %v", text, want)
		}
		return nil
	})
}
