package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/cmd/internal/usage"
	"kvnet/internal/textfile/textfiletest"
)

// user runs client commands against one server.
type user struct {
	*testing.T
	server *config
}

func newUser(t *testing.T) user {
	t.Setenv("KVNET_PASSWORD", "rocks")
	u := user{t, startLeading(t)}
	t.Setenv("KVNET_URL", "http://"+u.server.restListen)
	return u
}

// run returns what a command prints, with its error, and its exit code.
func (u user) run(stdin string, args ...string) (string, int) {
	var out strings.Builder
	cmd := root()
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader(stdin))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(u.Context())
	if err != nil {
		out.WriteString(usage.ErrorText(err))
	}
	return out.String(), usage.ExitCode(err)
}

// expect runs a command line whose words have no spaces, and checks its exit code and output.
func (u user) expect(code int, stdin, line, pattern string) string {
	u.Helper()
	out, got := u.run(stdin, strings.Fields(line)...)
	if got != code || !regexp.MustCompile(pattern).MatchString(out) {
		u.Errorf("kvnet %s: exit code %d, want %d and %s in\n%.3000s", line, got, code, pattern, out)
	}
	return out
}

func TestTheShortFileOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/files.md")
	if err != nil {
		t.Fatal(err)
	}
	short := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(string(page))[1] +
		"nodes: [{hostname: w1, managementIp: 192.0.2.11, enableGateway: true, gatewayBridgeName: outside, phyIntfs: [{network: outside, intf: eth1}]}]\n"
	u := newUser(t)
	u.expect(0, short, "apply -f - --dry-run=client --url http://127.0.0.1:0", `router/r1 valid \(dry run\)`)
	u.expect(0, short, "apply -f - --dry-run", `router/r1 created \(dry run\)`)
	u.expect(1, short, "diff -f -", `(?s)--- live/network/net1\n\+\+\+ file/network/net1.*\+segmentId: auto`)
	u.expect(0, "", "get all", "^No objects found.\n$")

	u.expect(0, short, "apply -f -", "router/r1 created")
	u.expect(0, "", "get router r1 -o wide --no-headers", `^r1 +true +net1 +outside +172\.16\.0\.1\d\d +\S+ +6e:\S+ +172\.16\.0\.1 `)
	const chosen = "get all -o jsonpath={.items[*]['segmentId','mac','external','ipAddress']}"
	before := u.expect(0, "", chosen, `\d{7} .*10\.10\.0\.\d+`)
	if out := u.expect(0, short, "apply -f -", "unchanged"); strings.Contains(out, "configured") {
		t.Errorf("the second apply:\n%s", out)
	}
	u.expect(0, short, "diff -f -", "^$")

	edited := strings.NewReplacer("name: net1,", "name: net1, mtu: 1400,", "name: r1,", "name: r1, description: out,").Replace(short)
	u.expect(1, edited, "diff -f -", "(?s)-mtu: 1450\n\\+mtu: 1400.*\\+description: out")
	u.expect(0, edited, "apply -f -", "(?s)network/net1 configured.*router/r1 configured")
	if after := u.expect(0, "", chosen, ""); after != before {
		t.Errorf("allocated values were %s and are %s", before, after)
	}

	const more = "floating-ips: [{vmName: web1, routerName: r1}]\nloadbalancers: [{name: web, networkId: net1}]"
	u.expect(0, more, "apply -f -", "(?s)loadbalancer/web created.*floating-ip/web1 created")
	u.expect(0, more, "apply -f -", "^loadbalancer/web unchanged\nfloating-ip/web1 unchanged\n$")
	u.expect(0, "", "get fip,lb --no-headers", `^floating-ip/web1 +outside +172\.16\.0\.1\d\d .*\nloadbalancer/web +net1 +10\.10\.0\.`)
	u.expect(0, "", "get ports -o wide", `NODE +STATE\n.* <none> +unbound\n`)
	u.expect(0, "", "get networks -o jsonpath={.networks[?(@.mtu==1400)].name}", "^net1$")
	u.expect(2, "", "get networks -o jsonpath={.name", "--output")
	u.expect(0, "", "version --url http://127.0.0.1:0,http://"+u.server.restListen, "^Client: dev\nServer test: dev\n$")
	u.expect(1, "", "version --url http://127.0.0.1:0", "^Client: dev\nask the servers")

	u.expect(0, short, "wait -f - --for create", "router/r1 condition met")
	u.expect(0, "", "wait network net1 --for jsonpath={.mtu}=1400", "network/net1 condition met")
	u.expect(1, "", "wait network net1 --for jsonpath={.mtu}=1450 --timeout 0", `the JSONPath value is "1400"`)
	u.expect(1, "", "wait nodes --all --timeout 0", `node "w1": it is [A-Z]+`)
	u.expect(1, "", "wait port web1 --for delete --timeout 0", "it still exists")

	u.expect(0, more, "delete -f - --dry-run", `floating-ip/web1 deleted \(dry run\)`)
	u.expect(2, "", "delete all --all -n red -A", "either --namespace or --all-namespaces")
	u.expect(0, "", "get all -n red -A -o name", "node/w1")
	u.expect(1, "", "delete fip web1 nobody", `^there is no floating-ip "nobody"$`)
	u.expect(0, "", "delete fip web1 nobody --ignore-not-found", "^floating-ip/web1 deleted\n$")
	u.expect(0, more+"\n---\n"+short, "delete -f - --ignore-not-found", "node/w1 deleted")
	u.expect(0, short, "wait -f - --for delete", "port/02:00:00:00:02:01 condition met")
	u.expect(0, "", "get port web1 --ignore-not-found", "^$")
	u.expect(2, "mtu: [", "diff -f -", "line 1")
}

func TestApplyWithAServer(t *testing.T) {
	u := newUser(t)
	for _, format := range []string{"yaml", "json"} {
		u.expect(0, u.expect(0, "", "get routers -o "+format, ""), "apply -f -", "lists no objects")
	}

	// The pool has two addresses. Whichever the first port would draw, the second one names it once.
	for _, taken := range []string{"10.0.0.2", "10.0.0.3"} {
		file := `networks: [{name: n, cidr: 10.0.0.0/24, ipPool: {end: 10.0.0.3}}]
ports:
- {vmName: db, networkId: n, macAddress: 02:00:00:00:00:01, ipAddress: auto}
- {vmName: web, networkId: n, macAddress: 02:00:00:00:00:02, ipAddress: ` + taken + "}"
		u.expect(0, file, "delete -f - --ignore-not-found", "")
		u.expect(0, file, "apply -f -", "")
		u.expect(0, "", "get ports -o jsonpath={.items[*].ipAddress}", "^10.0.0.2 10.0.0.3$|^10.0.0.3 10.0.0.2$")
	}

	const thief = "{vmName: cache, networkId: n, macAddress: 02:00:00:00:00:01}"
	for _, line := range []string{"apply -f - --dry-run", "apply -f -"} {
		if out := u.expect(0, thief, line, `Warning: .* belongs to VM "db" in network "n": that port is replaced`); strings.Count(out, "belongs") != 1 {
			t.Errorf("%s warns twice:\n%s", line, out)
		}
	}

	u.expect(2, thief, "apply -f - --dry-run client", "--dry-run=client")

	const namesake = "{vmName: cache, networkId: other, macAddress: 02:00:00:00:00:01, ipAddress: auto}"
	u.expect(1, namesake, "apply -f - --dry-run", `ipAddress: .*"other"`)
	u.expect(0, "{name: other, cidr: 10.2.0.0/24}", "apply -f -", "created")
	u.expect(0, namesake, "apply -f - --dry-run", `Warning: .* the port of VM "cache" moves from network "n" to "other"; if you meant to add a port`)
	u.expect(1, namesake, "delete -f -", `line 1: .* belongs to VM "cache" in network "n"; .*kvnet delete port 02:00:00:00:00:01; nothing was changed`)
	u.expect(0, "", "get port cache", "02:00:00:00:00:01")

	u.expect(1, "{id: first, name: first}\n---\n{name: r, external: nowhere}", "apply -f -", `standard input: line 3: router "r": external: .*; nothing was changed`)
	u.expect(1, "", "get sg first", "there is no")

	const healthz = "{hostname: healthz, type: WORKER, managementIp: 127.0.0.1}"
	u.expect(0, healthz, "apply -f -", "node/healthz created")
	u.expect(0, healthz, "apply -f -", "node/healthz unchanged")

	const odd = `{"name":"a\u001b[2J\nb","mac":"02:00:00:00:01:01"} {"id":"f","routerName":"a\u001b[2J\nb","networkName":"n","floatingIp":"10.0.0.9"}`
	u.expect(0, odd, "apply -f -", "")
	if out, _ := u.run("", "delete", "router", "a\x1b[2J\nb"); !strings.Contains(out, `Router a\x1b[2J\nb is still in use`) {
		t.Errorf("the server's error: %q", out)
	}
	u.expect(0, "{name: web tier, cidr: 10.1.0.0/24, mtu: 15}", "apply -f -", "mtu 15 cannot work")
	eventually(t, "a suggestion that a shell can run", func() bool {
		out, _ := u.run("", "check", "--passive")
		return strings.Contains(out, "kvnet edit network 'web tier'")
	})

	empty := file(t, "{}")
	const port = `{"vmName":"zoë","networkId":"n","macAddress":"02:00:00:00:00:09","ipAdress":"10.0.0.9"}`
	for _, text := range []string{"[" + port + "]\n", port + "\n", `{"ports":[` + port + "]}"} {
		for _, name := range textfiletest.Files(t, text) {
			if out, code := u.run("", "import", "--from", empty, "--ports", name); code != 0 || !strings.Contains(out, "port 02:00:00:00:00:09\n    ipAdress is not a field") {
				t.Errorf("import of %s: %s", name, out)
			}
		}
	}
	u.expect(0, "", "import --from "+file(t, `{"router":[{"name":"x\u001b\ny","mac":"02:00:00:00:01:02"}]}`), `router "x\\x1b\\ny"`)
	u.expect(1, "", "import --from "+file(t, "{\n\"router\":{}}"), "line 2: router needs a list, not an object$")
}

func TestWhatGetPrintsAppliesWithoutAChange(t *testing.T) {
	u := newUser(t)
	const base = "/onos/kubevirtnetworking/"
	pieces := rapid.SampledFrom([]string{"Bob\u0092s", "\nweb", "52:54:00:12:34:56", "True", "null", "~", "0123", "1.10", "<<", "auto", " ", "\t", "\r\n", "\u0085", "\u00a0",
		"\u2028", "\u202e", "\uFEFF", "\uFFFD", "\x1b", "\x7f", "#", ": ", "- ", "---", "'", `"`, `\`, "/", ".", "%", "!", "&", "*", "{", "[", "😀"})
	texts := rapid.Map(rapid.SliceOfN(rapid.OneOf(pieces, pieces, rapid.String()), 0, 3), func(parts []string) string {
		return strings.ReplaceAll(strings.Join(parts, ""), "\x00", "")
	})
	// In these bodies, $ is any text and @ a text that is not empty.
	bodies := [][2]string{
		{base + "network", `{"networkId":@,"name":$,"type":"FLAT","mtu":1500,"cidr":"10.0.0.7/24","gatewayIp":"10.0.0.1","defaultRoute":false,"physicalNetwork":$,"ipPool":{"start":"10.0.0.9","end":"10.0.0.2"}}`},
		{base + "security-group", `{"id":@,"name":$,"description":$,"rules":[{"id":$,"securityGroupId":$,"direction":$,"etherType":$,"protocol":$,"remoteGroupId":$}]}`},
		{base + "router", `{"name":@,"description":$,"mac":"52:54:00:12:34:56","internal":[$,$],"gateway":$,"external":{"ip":"10.0.0.3","network":$}}`},
		{base + "port", `{"vmName":$,"networkId":@,"macAddress":"52:54:00:12:34:57","securityGroups":[$,$],"portNumber":"017"}`},
		{base + "loadbalancer", `{"name":@,"description":$,"networkId":$,"vip":"10.0.0.4","rules":[{"protocol":$}]}`},
		{base + "floating-ip", `{"id":@,"routerName":$,"networkName":$,"floatingIp":"10.0.0.5","podName":$,"vmName":$}`},
		{"/onos/kubevirtnode/node", `{"nodes":[{"hostname":@,"type":"OTHER","managementIp":"127.0.0.1","gatewayBridgeName":$,"phyIntfs":[{"network":$,"intf":$}]}]}`},
	}
	marks := regexp.MustCompile(`[$@]`)
	// A stored restriction that is empty deserves its warning.
	unchanged := regexp.MustCompile(`^(Warning: .* is empty, which restricts nothing .*\n)*.* unchanged\n$`)
	rapid.Check(t, func(r *rapid.T) {
		b := rapid.SampledFrom(bodies).Draw(r, "kind")
		body := marks.ReplaceAllStringFunc(b[1], func(mark string) string {
			text := texts.Draw(r, "text")
			if text == "" && mark == "@" {
				text = "x"
			}
			encoded, _ := json.Marshal(text) // a string
			return string(encoded)
		})
		if status, answer := call(t, u.server, http.MethodPost, b[0], body); status != http.StatusCreated {
			r.Fatalf("%s: %d %s", body, status, answer)
		}
		stored, _ := u.run("", "get", "all", "-o", "json")
		defer u.expect(0, stored, "delete -f -", "deleted")
		for _, format := range []string{"yaml", "json"} {
			printed, _ := u.run("", "get", "all", "-o", format)
			if out, code := u.run(printed, "apply", "-f", "-"); code != 0 || !unchanged.MatchString(out) {
				r.Fatalf("%s\ngives %s", printed, fmt.Sprint(code, " ", out))
			}
		}
	})
}
