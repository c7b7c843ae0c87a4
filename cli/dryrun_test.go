package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	kvstore "kvnet/cluster/store"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
	"kvnet/northbound/rest"
)

// liveServer is REST on a real store.
type liveServer struct {
	t     testing.TB
	store *kvstore.Store
	db    *state.DB
	admin client.Client
	// unchecked reaches it through a proxy that refuses each dry run as too large, so that only the client checks.
	unchecked client.Client
}

// noInspector is for tests that ask for neither switches nor rules.
type noInspector struct{ rest.Inspector }

func (noInspector) IsPlanning(int64) bool { return false }

// noRules is a server that has computed no rules.
type noRules struct{ rest.Diagnoser }

func (noRules) RulesOf(model.Kind, string) (api.FlowsReport, error) { return api.FlowsReport{}, nil }

func startServer(t testing.TB) *liveServer {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, log := state.New(), slog.New(slog.DiscardHandler)
	st, err := kvstore.Open(context.Background(), kvstore.Config{Dir: t.TempDir(), Listen: "127.0.0.1:0", MinFree: -1, Logger: log}, db)
	must(err)
	t.Cleanup(func() { must(st.Close()) })
	const busyMachine = time.Minute
	server, err := rest.New(rest.Config{Listen: "127.0.0.1:0", MetricsListen: "-", Store: st, DB: db, Inspector: noInspector{}, Diagnoser: noRules{}, Logger: log,
		Limits: rest.Limits{Body: 1 << 20, OwnWrite: busyMachine, Store: busyMachine}})
	must(err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(t.Context()) }()
	t.Cleanup(func() { must(<-served) })

	target := &url.URL{Scheme: "http", Host: server.Addr().String()}
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(target))
	routes.HandleFunc(dryRunPath, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestEntityTooLarge) })
	proxy := httptest.NewServer(routes)
	t.Cleanup(proxy.Close)
	return &liveServer{t, st, db,
		client.Client{URL: target.String(), User: "onos", Password: "rocks"}, client.Client{URL: proxy.URL, User: "onos", Password: "rocks"}}
}

const dryRunPath = "/kvnet/v1/dry-run"

var uncheckedWarning = regexp.MustCompile(`Warning: the server did not check the changes.*\n`)

type command func(Session) error

func (l *liveServer) withFile(text string, run func(Session, context.Context, Manifest) error) command {
	return func(s Session) error {
		m, err := ReadManifest([]string{"-"}, strings.NewReader(text), nil)
		if err != nil {
			return err
		}
		return run(s, l.t.Context(), m)
	}
}

func (l *liveServer) apply(text string) command { return l.withFile(text, Session.Apply) }

func (l *liveServer) diff(text string) command {
	return l.withFile(text, func(s Session, ctx context.Context, m Manifest) error {
		_, err := s.Diff(ctx, m)
		return err
	})
}

// run returns the output of a command, and whether it has written to the store.
func (l *liveServer) run(c client.Client, mode DryRun, cmd command) (output string, wrote bool, err error) {
	l.t.Helper()
	revision := func() int64 {
		r, err := l.store.Revision(l.t.Context())
		if err != nil {
			l.t.Fatal(err)
		}
		return r
	}
	var out strings.Builder
	before := revision()
	err = cmd(Session{Client: c, Out: &out, Err: &out, DryRun: mode, IgnoreNotFound: true})
	return out.String(), revision() != before, err
}

// expect runs a command for real, and matches its output and error.
func (l *liveServer) expect(cmd command, pattern string) {
	l.t.Helper()
	out, _, err := l.run(l.admin, "", cmd)
	if err != nil {
		out += "error: " + err.Error()
	}
	if !regexp.MustCompile(pattern).MatchString(out) {
		l.t.Errorf("got\n%s\nwant %s", out, pattern)
	}
}

// randomFile draws from so few names and addresses that objects collide.
func randomFile(r *rand.Rand) string {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	rarely := func(text string) string { return pick("", "", "", "", "", "", "", text) }
	var b strings.Builder
	each := func(kind string, count int, fields func(i int) string) {
		for i := range count {
			if r.IntN(5) < 2 {
				fmt.Fprintf(&b, "- {kind: %s, %s}\n", kind, fields(i))
			}
		}
	}
	var tooMany []string
	for i := range model.MaxAllowedAddresses + 1 {
		tooMany = append(tooMany, fmt.Sprintf("172.16.%d.%d/32", i/256, i%256))
	}
	each("node", 2, func(i int) string {
		return fmt.Sprintf("hostname: w%d, managementIp: 127.0.0.1%s", i, pick("", "", ", integrationBridge: 'of:0000000000000001'"))
	})
	each("network", 3, func(i int) string { // n1 and n2 share a wire
		return fmt.Sprintf("name: n%d, type: %s, cidr: 10.%[3]d.0.0/24, ipPool: {start: 10.%[3]d.0.2, end: 10.%[3]d.0.%[4]s}",
			i, []string{"VXLAN", "FLAT", "FLAT"}[i], min(i, 1), pick("3", "6", "9"))
	})
	each("security-group", 2, func(i int) string {
		return fmt.Sprintf("name: g%d, rules: [{direction: ingress, protocol: TCP, portRangeMin: %s}]", i, pick("0", "22"))
	})
	each("router", 2, func(i int) string {
		return fmt.Sprintf("name: r%d, internal: [n0]%s%s", i, pick("", ", external: n1"),
			rarely(", routes: [{destination: 10.0.0.128/25, nexthop: 10.0.0.77}]"))
	})
	each("port", 5, func(i int) string {
		return fmt.Sprintf("vmName: vm%d, networkId: n%d, macAddress: '02:00:00:00:00:0%[1]d', ipAddress: %[3]s, securityGroups: [%s]%s",
			i, i%3, pick("auto", "auto", fmt.Sprintf("10.%d.0.2", min(i%3, 1))), pick("g0", "g1"),
			pick("", "", rarely(", allowedAddresses: ["+strings.Join(tooMany, ",")+"]")))
	})
	each("loadbalancer", 1, func(int) string { return "name: l, networkId: n0, vip: " + pick("auto", "10.0.0.3") })
	each("floating-ip", 2, func(i int) string {
		return fmt.Sprintf("id: f%d, routerName: %s, networkName: n1, floatingIp: %s", i, pick("r0", "r1"), pick("auto", "10.1.0.200"))
	})
	return cmp.Or(b.String(), "[]")
}

// passEachDryRun responds to a dry run that each of its writes would succeed.
func passEachDryRun(w http.ResponseWriter, r *http.Request) bool {
	var tried api.DryRun
	if r.URL.Path != dryRunPath || json.NewDecoder(r.Body).Decode(&tried) != nil {
		return false
	}
	results := slices.Repeat([]api.WriteResult{{Status: http.StatusNoContent}}, len(tried.Requests))
	return json.NewEncoder(w).Encode(api.DryRunReport{Results: results}) == nil
}

var (
	earlyFloatingIP   = regexp.MustCompile(`(?ms)^floating-ip/.*^router/`)
	floatingIPWarning = regexp.MustCompile(`Warning: floating-ip/.*\n`)
)

// The real run that decides is one without any check in advance.
func TestADryRunFailsExactlyWhenTheRealRunDoes(t *testing.T) {
	t.Parallel()
	l, r := startServer(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	causes := map[string]int{
		"still in use": 0, "is inside network": 0, "pool": 0, "but the limit is": 0, "is a bridge of node": 0, "insufficient privilege": 0,
	}
	var cmd command
	unchecked := l.through(passEachDryRun, func(s Session) error { return cmd(s) })
	steps := 1000
	if testing.Short() {
		steps = 200
	}
	for range steps {
		file := randomFile(r)
		admin := l.admin
		cmd = l.apply(file)
		switch r.IntN(10) {
		case 0, 1:
			cmd = l.withFile(file, Session.DeleteAll)
		case 2:
			file = "delete router r0 r1"
			cmd = func(s Session) error { return s.Delete(t.Context(), routers, []string{"r0", "r1"}) }
		case 3:
			admin.User, admin.Password = "guest", "guest"
		case 4:
			l.giveToKubernetes(r)
		}
		predicted, wrote, dryErr := l.run(admin, DryRunServer, cmd)
		if wrote {
			t.Fatalf("the dry run has written:\n%s", file)
		}
		if dryErr != nil {
			if _, wrote, err := l.run(admin, "", cmd); wrote || err == nil || !strings.HasSuffix(err.Error(), "nothing was changed") {
				t.Fatalf("%s\nthe dry run fails with %v; the real run has written: %t, error: %v", file, dryErr, wrote, err)
			}
			for cause := range causes {
				if strings.Contains(strings.ToLower(dryErr.Error()), cause) {
					causes[cause]++
				}
			}
		}
		got, _, err := l.run(admin, "", unchecked)
		if earlyFloatingIP.MatchString(got) { // only a real dry run finds the warnings that it has once its router exists
			got, predicted = floatingIPWarning.ReplaceAllString(got, ""), floatingIPWarning.ReplaceAllString(predicted, "")
		}
		if (err == nil) != (dryErr == nil) || err == nil && got != strings.ReplaceAll(predicted, " (dry run)", "") {
			t.Fatalf("%s\ndry run: %v\n%s\nreal run: %v\n%s", file, dryErr, predicted, err, got)
		}
	}
	for cause, count := range causes {
		if count == 0 {
			t.Errorf("no run was refused with %q: %v", cause, causes)
		}
	}
}

// giveToKubernetes marks the objects of one kind as written from Kubernetes.
func (l *liveServer) giveToKubernetes(r *rand.Rand) {
	kinds := []model.Kind{model.KindNetwork, model.KindRouter, model.KindPort, model.KindSecurityGroup, model.KindFloatingIP}
	kind, ctx := kinds[r.IntN(len(kinds))], l.t.Context()
	for _, key := range l.db.Snapshot().Keys(kind) {
		revision, err := l.store.Update(ctx, kind, key, func(o model.Object) (model.Object, error) {
			origin := o.(interface{ WrittenBy() *model.Origin }).WrittenBy()
			*origin = model.Origin{Kind: "VirtualMachine", UID: "u", Namespace: "team", Name: key}
			return o, nil
		})
		if err = errors.Join(err, l.db.WaitRevision(ctx, revision)); err != nil {
			l.t.Fatal(err)
		}
	}
}

const twoNetworks = `
networks: [{name: in, cidr: 10.0.0.0/24}, {name: out, type: FLAT, cidr: 203.0.113.0/24, ipPool: 203.0.113.2-203.0.113.254}]
`

func TestARefusalNamesItsCause(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const ownRoute = twoNetworks + "routers:\n- name: r\n  internal: [in]\n  routes: [{destination: 10.0.0.0/25, nexthop: 10.0.0.9}]"
	const inside = `^error: standard input: line 6: router "r": routes\[0\].destination 10.0.0.0/25 is inside network in .*; nothing was changed$`
	l.expect(l.apply(ownRoute), inside)
	l.expect(l.diff(ownRoute), inside)
	huge := "routers: [{name: r, description: " + strings.Repeat("x", 1<<20) + "}]"
	l.expect(l.apply(twoNetworks+huge), `^error: .*router "r": the body is longer than 1048576 bytes; nothing was changed$`)

	const base = twoNetworks + "routers: [{name: r, internal: [in], external: out}]\n"
	l.expect(l.apply(base+"floating-ips: [{id: f, routerName: r}, {id: g, routerName: r}]"), "g created\n$")
	l.expect(func(s Session) error { return s.Delete(t.Context(), routers, []string{"r"}) },
		`^error: delete router "r": .* still in use: first delete floating-ip "f", floating-ip "g"; nothing was changed$`)
	l.expect(l.withFile(base+"floating-ips: [{id: f, routerName: r}]", Session.DeleteAll), `^error: .*: first delete floating-ip "g"; nothing`)

	viewer := l.admin
	viewer.User, viewer.Password = "guest", "guest"
	if out, _, err := l.run(viewer, "", l.diff("{name: new, cidr: 10.9.0.0/24}")); err != nil || !strings.Contains(out, "+name: new") {
		t.Errorf("diff by a viewer: %v\n%s", err, out)
	}
	out, wrote, err := l.run(l.unchecked, DryRunServer, l.apply("{name: new, cidr: 10.9.0.0/24}"))
	if err != nil || wrote || !strings.Contains(out, "the server did not check the changes") {
		t.Errorf("a dry run that is too large: %v, has written: %t\n%s", err, wrote, out)
	}
}

func TestADryRunServesOnlyWritesOfObjects(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	for _, path := range []string{dryRunPath, "/kvnet/v1/cluster/raise-epoch", "/onos/kubevirtnode/api-config", "/"} {
		results, err := l.admin.DryRun(t.Context(), []api.WriteRequest{{Method: http.MethodPost, Path: path}})
		if err != nil || results[0].Status != http.StatusNotFound && results[0].Status != http.StatusMethodNotAllowed {
			t.Errorf("%s: %+v, %v", path, results, err)
		}
	}
	for _, body := range []string{"", "null", "[]", `{"requests":null}`, `{"requests":[1]}`, `{"requests":[{}]}`,
		`{"requests":[{"method":"GET","path":"/"}]}`, `{"requests":[{"method":"PUT","path":"/%"}]}`,
		`{"requests":[` + strings.Repeat("{},", api.MaxDryRunRequests) + "{}]}"} {
		if _, err := l.admin.Write(t.Context(), http.MethodPost, dryRunPath, []byte(body)); !client.Refused(err, http.StatusBadRequest) {
			t.Errorf("%.50s: %v", body, err)
		}
	}
}

// It counts the allocations of client and server, so it is not parallel.
func TestADryRunIsLinear(t *testing.T) {
	l := startServer(t)
	cost := func(ports int) uint64 {
		var file strings.Builder
		file.WriteString("networks: [{name: n, cidr: 10.0.0.0/16}]\nsecurity-groups: [{name: g}]\nports:\n")
		for i := range ports {
			fmt.Fprintf(&file, "- {vmName: vm%d, networkId: n, macAddress: '02:00:00:00:%02x:%02x', ipAddress: auto, securityGroups: [g]}\n", i, i/256, i%256)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		out, _, err := l.run(l.admin, DryRunServer, l.apply(file.String()))
		runtime.ReadMemStats(&after)
		if err != nil || strings.Count(out, "created") != ports+2 || strings.Contains(out, "did not check") {
			t.Fatalf("%v\n%.500s", err, out)
		}
		return after.Mallocs - before.Mallocs
	}
	ports := 1000
	if testing.Short() {
		ports = 200
	}
	few, many := cost(ports), cost(10*ports)
	if t.Logf("%d allocations for %d ports, %d for ten times as many", few, ports, many); many > 12*few {
		t.Error("that is more than twelve times as much")
	}
}

func TestAutoIsAllocatedOnce(t *testing.T) {
	t.Parallel()
	// The balancer names an address of the VM's network, so the port is written after it.
	const file = `
networks: [{name: in, cidr: 10.0.0.0/24, segmentId: auto}, {name: out, type: FLAT, cidr: 203.0.113.0/24, ipPool: 203.0.113.2-203.0.113.254}]
routers: [{name: r, mac: auto, internal: [in], external: {network: out, ip: Auto}}]
ports: [{vmName: vm, networkId: in, macAddress: "02:00:00:00:00:01", ipAddress: auto}]
loadbalancers: [{name: a, networkId: in, vip: auto}, {name: b, networkId: in, vip: 10.0.0.9}]
floating-ips:
- {vmName: vm, routerName: r, floatingIp: auto, fixedIp: auto}
- {id: late, routerName: r, networkName: in, floatingIp: 10.0.0.10}
`
	for _, unchecked := range []bool{false, true} {
		l := startServer(t)
		if unchecked {
			l.admin = l.unchecked
		}
		// What diff prints for new objects is a file with the same meaning.
		printed, _, err := l.run(l.admin, "", l.diff(file))
		if err != nil || strings.Count(printed, ": auto\n") != 7 {
			t.Fatalf("%v\n%s", err, printed)
		}
		var again strings.Builder
		for line := range strings.Lines(printed) {
			if strings.HasPrefix(line, "+++") {
				again.WriteString("---\n")
			} else if rest, ok := strings.CutPrefix(line, "+"); ok {
				again.WriteString(rest)
			}
		}
		l.expect(l.apply(file), "floating-ip/vm created\n$")
		address := func() string {
			db := l.db.Snapshot()
			f := db.Get(model.KindFloatingIP, "vm").(*model.FloatingIP)
			if db.PortOfFloatingIP(f) == nil {
				t.Errorf("the floating IP forwards to no port: %+v", f)
			}
			return f.FixedIP.String()
		}
		first := address()
		for _, text := range []string{file, again.String(), "{vmName: vm, routerName: r, fixedIp: auto}"} {
			l.expect(l.apply(text), `^(\S+ unchanged\n)+$`)
			l.expect(l.diff(text), "^$")
		}

		l.expect(l.apply(`{vmName: vm, networkId: in, macAddress: "02:00:00:00:00:02", ipAddress: 10.0.0.2}`), "created")
		l.expect(l.apply(file), `^(\S+ unchanged\n)+$`)
		l.expect(l.apply("{id: x, vmName: vm, routerName: r, fixedIp: auto}"), `VM "vm" has 2 ports behind router "r"`)
		l.expect(l.apply("{vmName: other, routerName: r, fixedIp: auto}"), `VM "other" has no port with an ipAddress`)
		l.expect(func(s Session) error { return s.Delete(t.Context(), ports, []string{"02:00:00:00:00:02"}) }, "deleted")
		l.expect(l.apply(strings.Replace(file, "ipAddress: auto", "ipAddress: 10.0.0.2", 1)), "floating-ip/vm configured")
		if now := address(); now != "10.0.0.2" {
			t.Errorf("fixedIp was %s and is %s", first, now)
		}
	}
}

func TestAnAllocationSparesWhatTheFileNamesOnTheSameWire(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	for _, named := range []string{"10.0.0.2", "10.0.0.3"} {
		file := `networks: [{name: a, type: FLAT, cidr: 10.0.0.0/24, ipPool: {end: 10.0.0.3}}, {name: b, type: FLAT, cidr: 10.0.0.0/24, ipPool: 10.0.0.2-10.0.0.254}]
routers: [{name: r, external: a}]
ports: [{vmName: vm, networkId: b, macAddress: "02:00:00:00:00:01", ipAddress: ` + named + "}]"
		l.expect(l.apply(file), "router/r created")
		if r := l.db.Snapshot().Router("r"); r == nil || r.SNATIP().String() == named {
			t.Errorf("the port has %s, and the router is %+v", named, r)
		}
		l.expect(func(s Session) error {
			s.Format = Table
			return s.Get(t.Context(), addresses, []string{"a"})
		}, `a +`+named+` +false +port/vm\n`)
		l.expect(l.withFile(file, Session.DeleteAll), "network/a deleted")
	}
}

func TestSlipsGetTheSameWarningFromServerAndClient(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const networks = "networks: [{name: a, cidr: 10.0.0.0/16}, {name: b, cidr: 10.0.0.0/16}, {name: c, cidr: 10.0.7.0/24}, {name: d, cidr: 10.1.0.0/24}]\n"
	rule := func(fields string) string {
		return "security-groups: [{name: g, rules: [{direction: ingress, " + fields + "}]}]"
	}
	for file, want := range map[string]string{
		rule("protocol: TCP, portRangeMin: 0, portRangeMax: 0"):    "rules[0].portRangeMin is 0, which allows all ports:",
		rule("protocol: 17, portRangeMax: 0"):                      "rules[0].portRangeMax is 0, which allows all ports:",
		rule("protocol: sctp, portRangeMin: 0, portRangeMax: 443"): "rules[0].portRangeMin is 0, which allows all ports up to 443",
		rule("protocol: 0"): "rules[0].protocol is 0, which allows every protocol",
		rule("protocol: 47, portRangeMin: 22, portRangeMax: 22"):    "rules[0].portRangeMin has no effect: protocol 47 has no ports",
		rule("protocol: TCP, portRangeMin: 0, portRangeMax: 65535"): "",
		rule("protocol: ICMP, portRangeMin: 0, portRangeMax: 0"):    "",
		rule("protocol: 47, portRangeMin: 0, portRangeMax: 0"):      "",
		rule("protocol: ANY"):                   "",
		rule("protocol: TCP, portRangeMax: 22"): "",

		"routers: [{name: r, internal: [a, b]}]":           "internal: networks a (10.0.0.0/16) and b (10.0.0.0/16) overlap",
		"routers: [{name: r, internal: [c, d, a]}]":        "internal: networks a (10.0.0.0/16) and c (10.0.7.0/24) overlap",
		"routers: [{name: r, internal: [c], external: a}]": "external.network: networks a (10.0.0.0/16) and c (10.0.7.0/24) overlap",
		"routers: [{name: r, enableSnat: true}]":           "enableSnat has no effect without external",
		"routers: [{name: r, peerRouter: {ip: 10.1.0.1}}]": "peerRouter has no effect without external",
		"routers: [{name: r, internal: [a, d]}]":           "",

		"---\n{name: e, cidr: 0.0.0.0/0, gatewayIp: 10.0.0.1, ipPool: {start: 10.0.0.2, end: 10.0.0.3}}": "cidr 0.0.0.0/0 has length 0",
	} {
		for _, c := range []client.Client{l.admin, l.unchecked} {
			out, _, err := l.run(c, DryRunServer, l.apply(networks+file))
			if warned := regexp.MustCompile(`Warning: \S+/\S+: `).MatchString(out); err != nil || warned != (want != "") || !strings.Contains(out, want) {
				t.Errorf("%s\ngives %s%v\nwant  %q", file, out, err, want)
			}
		}
	}
}
