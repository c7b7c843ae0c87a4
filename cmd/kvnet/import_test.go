package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvnet/model"
	"kvnet/southbound/openflow/oftest"
)

// recorded are ONOS's objects, as its codecs have written them.
const recorded = "../../northbound/rest/testdata/fixtures/expected/"

// lists are ONOS's kinds, by the names of their files: the path and the name of the list, and
// the path of one in kvnet, whose key is a field.
var lists = map[string]struct{ path, wrapper, key string }{
	"network":       {"/onos/kubevirtnetworking/network", "networks", "networkId"},
	"router":        {"/onos/kubevirtnetworking/router", "routers", "name"},
	"loadbalancer":  {"/onos/kubevirtnetworking/loadbalancer", "loadBalancers", "name"},
	"floatingip":    {"/onos/kubevirtnetworking/floating-ip", "floating-ips", "id"},
	"securitygroup": {"/onos/kubevirtnetworking/security-group", "security-groups", "id"},
	"node":          {"/onos/kubevirtnode/node", "", "hostname"},
	"port":          {"/onos/kubevirtnetworking/port", "", "macAddress"},
}

// formerONOS answers as an ONOS with these objects, by the names of lists.
func formerONOS(t *testing.T, objects map[string][]any) (url string) {
	t.Helper()
	mux := http.NewServeMux()
	for name, l := range lists {
		if l.wrapper == "" {
			continue
		}
		mux.HandleFunc("GET "+l.path, func(w http.ResponseWriter, r *http.Request) {
			if user, password, _ := r.BasicAuth(); user != "onos" || password != "rocks" || r.Header.Get("Content-Type") != "" {
				http.Error(w, "", http.StatusUnsupportedMediaType)
				return
			}
			list := objects[name]
			if list == nil {
				list = []any{}
			}
			_ = json.NewEncoder(w).Encode(map[string]any{l.wrapper: list})
		})
	}
	mux.HandleFunc("GET /onos/v1/configuration/{component}", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{%q:{"allowExtraneousRules":"true"}}`, r.PathValue("component"))
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL
}

// allRecorded are all recorded objects, by the names of lists.
func allRecorded(t *testing.T) map[string][]any {
	t.Helper()
	files, err := os.ReadDir(recorded)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]any{}
	for _, f := range files {
		name, _, _ := strings.Cut(f.Name(), "-")
		if _, ok := lists[name]; !ok {
			continue
		}
		text, err := os.ReadFile(recorded + f.Name())
		if err != nil {
			t.Fatal(err)
		}
		out[name] = append(out[name], parsed(t, string(text)))
	}
	return out
}

func parsed(t *testing.T, text string) (v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

// printed writes a list to a file, as ONOS's shell prints it.
func printed(t *testing.T, list []any) (file string) {
	t.Helper()
	text, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	return saveText(t, string(text))
}

func saveText(t *testing.T, text string) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// imports calls the command and returns what it prints.
func imports(t *testing.T, c *config, args ...string) (string, error) {
	t.Helper()
	return command(t, append([]string{"import", "--url", "http://" + c.restListen}, args...)...)
}

// sorted is a value whose lists are in an order: those of ONOS have none.
func sorted(v any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = sorted(v[i])
		}
		slices.SortFunc(v, func(a, b any) int {
			x, _ := json.Marshal(a)
			y, _ := json.Marshal(b)
			return bytes.Compare(x, y)
		})
	case map[string]any:
		for k := range v {
			v[k] = sorted(v[k])
		}
	}
	return v
}

// startLeading is start of a server that leads. Only such a one knows about Kubernetes.
func startLeading(t *testing.T) *config {
	t.Helper()
	c := start(t, t.TempDir())
	eventually(t, "it leads", func() bool {
		status, _ := call(t, c, http.MethodGet, "/kvnet/v1/kubernetes", "")
		return status == http.StatusOK
	})
	return c
}

// asKvnetHasIt is ONOS's object without what ONOS has made of null.
func asKvnetHasIt(onos map[string]any) map[string]any {
	out := maps.Clone(onos)
	maps.DeleteFunc(out, func(_ string, v any) bool { return v == "null" })
	return out
}

func TestKvnetKnowsWhatONOSDidAfterAnImport(t *testing.T) {
	c := startLeading(t)
	all := allRecorded(t)
	saved := filepath.Join(t.TempDir(), "onos.json")
	const refused = `network segt: segmentId "abc" is not a number`
	dry, err := imports(t, c, "--from", formerONOS(t, all), "--save", saved,
		"--nodes", printed(t, all["node"]), "--ports", printed(t, all["port"]))
	if err == nil || !strings.Contains(err.Error(), "1 of 42") || !strings.Contains(dry, refused) || !strings.Contains(dry, "dry run") {
		t.Errorf("dry run: %v\n%s", err, dry)
	}
	if _, list := call(t, c, http.MethodGet, lists["network"].path, ""); list != `{"networks":[]}` {
		t.Errorf("the dry run has written %s", list)
	}
	out, err := imports(t, c, "--from", saved, "--yes")
	if err == nil || !strings.Contains(out, refused) || !strings.Contains(out, "network odd-mtu\n    mtu is not positive\n") {
		t.Errorf("import: %v\n%s", err, out)
	}
	for name, objects := range all {
		for _, o := range objects {
			want := asKvnetHasIt(o.(map[string]any))
			key := want[lists[name].key].(string)
			if key == "segt" {
				continue
			}
			_, text := call(t, c, http.MethodGet, lists[name].path+"/"+key, "")
			got := parsed(t, text).(map[string]any)
			if name == "node" { // bridges that the recorded node lacks, and why it isn't COMPLETE
				maps.DeleteFunc(got, func(field string, _ any) bool { return want[field] == nil })
			}
			if !reflect.DeepEqual(sorted(got), sorted(want)) {
				t.Errorf("%s %s: %v\nwant %v", name, key, got, want)
			}
		}
	}
	again, _ := imports(t, c, "--from", saved, "--yes", "--replace")
	if strings.Contains(again, "Created") || strings.Contains(again, "Replaced") || strings.Contains(again, "Updated from ONOS") {
		t.Errorf("a second import writes again:\n%s", again)
	}
}

// Without the gateways of ONOS, routers would move when the switches are adopted.
func TestRoutersStayOnTheGatewaysOfONOS(t *testing.T) {
	c := startLeading(t)
	onos := map[string][]any{}
	var switches []*oftest.Switch
	for i, name := range []string{"gw1", "gw2"} {
		integration, tunnel := model.DPID(0xa1+i), model.DPID(0xb1+i)
		onos["node"] = append(onos["node"], parsed(t, fmt.Sprintf(`{"hostname":%q,"type":"GATEWAY","managementIp":"192.0.2.%d",
			"integrationBridge":%q,"tunnelBridge":%q}`, name, i+1, integration, tunnel)))
		switches = append(switches, oftest.New(integration), oftest.New(tunnel))
	}
	const routers = 8
	router := func(i int, gateway int) string {
		return fmt.Sprintf(`{"name":"r%d","enableSnat":false,"mac":"02:00:00:00:00:%02x","gateway":"gw%d"}`, i, i, gateway)
	}
	for i := range routers {
		onos["router"] = append(onos["router"], parsed(t, router(i, i%2+1)))
	}
	// The switches come when the import asks for the gateways, or else after it.
	connect := sync.OnceFunc(func() {
		for _, s := range switches {
			s.Keep(t, address(t, c.openflowListen))
		}
	})
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.restListen})
	kvnet := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, lists["node"].path+"/state/") {
			connect()
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(kvnet.Close)
	gateway := func(router string) string {
		_, text := call(t, c, http.MethodGet, lists["router"].path+"/"+router, "")
		name, _ := parsed(t, text).(map[string]any)["gateway"].(string)
		return name
	}
	check := func(when string) {
		t.Helper()
		out, err := command(t, "import", "--url", kvnet.URL, "--from", formerONOS(t, onos), "--nodes", printed(t, onos["node"]), "--yes")
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		connect()
		// Kvnet decides about all routers together, and shows what was written before.
		eventually(t, "gateways are chosen", func() bool { return gateway("other") != "" })
		for i := range routers {
			if got, want := gateway(fmt.Sprint("r", i)), fmt.Sprintf("gw%d", i%2+1); got != want {
				t.Errorf("%s: r%d is on %q, not on %s", when, i, got, want)
			}
		}
	}
	if status, text := call(t, c, http.MethodPost, lists["router"].path, `{"name":"other","mac":"02:00:00:00:01:00"}`); status != http.StatusCreated {
		t.Fatal(text)
	}
	check("new routers")
	if status, text := call(t, c, http.MethodPut, lists["router"].path+"/r0", router(0, 2)); status != http.StatusOK {
		t.Fatal(text)
	}
	check("a router that kvnet has, too")
}

func TestWhatKvnetHasStaysUnlessItIsToBeReplaced(t *testing.T) {
	c := startLeading(t)
	const path = "/onos/kubevirtnetworking/"
	for _, o := range []struct{ kind, body string }{
		{"router", `{"name":"r","enableSnat":true,"mac":"02:00:00:00:00:01","description":"kvnet's","peerRouter":{"ip":"192.0.2.1"},` +
			`"internal":["n"],"routes":[{"destination":"198.51.100.0/24","nexthop":"192.0.2.9"}]}`},
		{"port", `{"vmName":"kvnet's","networkId":"n","macAddress":"02:00:00:00:00:02","ipAddress":"192.0.2.9","allowedAddresses":["192.0.2.8/32"]}`},
		{"loadbalancer", `{"name":"b","vip":"192.0.2.3","networkId":"n","description":"kvnet's","sessionAffinity":9,"healthCheck":{"type":"PING"},` +
			`"rules":[{"protocol":"TCP","portRangeMin":80,"portRangeMax":80,"targetPort":8080}]}`},
	} {
		if status, text := call(t, c, http.MethodPost, path+o.kind, o.body); status != http.StatusCreated {
			t.Fatal(text)
		}
	}
	onos := formerONOS(t, map[string][]any{
		"router": {parsed(t,
			`{"name":"r","enableSnat":true,"mac":"02:00:00:00:00:01","description":"ONOS's","internal":["n"],"peerRouter":{"ip":"192.0.2.1","mac":"02:00:00:00:00:FE"}}`)},
		"loadbalancer": {parsed(t,
			`{"name":"b","vip":"192.0.2.3","networkId":"n","description":"ONOS's","rules":[{"protocol":"TCP","portRangeMax":80,"portRangeMin":80}]}`)},
	})
	ports := printed(t, []any{parsed(t, `{"vmName":"ONOS's","networkId":"n","macAddress":"02:00:00:00:00:02","ipAddress":"192.0.2.10","securityGroups":[]}`)})
	for _, step := range []struct {
		args     []string
		whose    string
		expected string
	}{
		{nil, "kvnet's", `peerRouter.mac is absent, "02:00:00:00:00:FE" in ONOS; other differences are kept: description is "kvnet's", "ONOS's" in ONOS`},
		{nil, "kvnet's", "kept without --replace"},
		{[]string{"--replace"}, "ONOS's", `description is "kvnet's", "ONOS's" in ONOS`},
		{[]string{"--replace"}, "ONOS's", "EQUAL"},
	} {
		out, err := imports(t, c, append([]string{"--from", onos, "--ports", ports, "--yes"}, step.args...)...)
		if err != nil || !strings.Contains(out, step.expected) {
			t.Errorf("%v: %v\n%s\nwant %s", step.args, err, out, step.expected)
		}
		_, router := call(t, c, http.MethodGet, path+"router/r", "")
		_, port := call(t, c, http.MethodGet, path+"port/02:00:00:00:00:02", "")
		if !strings.Contains(router, step.whose) || !strings.Contains(router, `"02:00:00:00:00:FE"`) || !strings.Contains(router, `"198.51.100.0/24"`) ||
			!strings.Contains(port, step.whose) || !strings.Contains(port, `"192.0.2.10"`) || !strings.Contains(port, `"192.0.2.8/32"`) {
			t.Errorf("%v: %s\n%s\nwant them to be %s, with the MAC of the upstream router and the address of ONOS", step.args, router, port, step.whose)
		}
		_, balancer := call(t, c, http.MethodGet, path+"loadbalancer/b", "")
		for _, want := range []string{step.whose, `"targetPort":8080`, `"sessionAffinity":9`, `"healthCheck":{"type":"PING"}`} {
			if !strings.Contains(balancer, want) {
				t.Errorf("%v: %s\nlacks %s", step.args, balancer, want)
			}
		}
	}
}

func TestAnImportThatBreaksOffGoesOnWhenItIsRepeated(t *testing.T) {
	c := startLeading(t)
	const network = `{"networkId":"n%d","type":"FLAT","name":"n","mtu":1500,"gatewayIp":"192.0.2.1","defaultRoute":true,"cidr":"192.0.2.0/24",
		"ipPool":{"start":"192.0.2.10","end":"192.0.2.99"}}`
	var networks []any
	for i := range 4 {
		networks = append(networks, parsed(t, fmt.Sprintf(network, i)))
	}
	onos := formerONOS(t, map[string][]any{"network": networks})
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.restListen})
	writes := 0
	kvnet := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			if writes++; writes > 2 {
				http.Error(w, `{"code":503,"message":"the store has no quorum"}`, http.StatusServiceUnavailable)
				return
			}
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(kvnet.Close)
	out, err := command(t, "import", "--url", kvnet.URL, "--from", onos, "--yes")
	if err == nil || !strings.Contains(err.Error(), "write network n2: the server responded with 503 Service Unavailable: the store has no quorum") ||
		!strings.Contains(out, "Created:\n  network n0\n  network n1\n") || !strings.Contains(out, "Not done:\n  network n2\n  network n3\n") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := imports(t, c, "--from", onos, "--yes"); err != nil || !strings.Contains(out, "Created:\n  network n2\n  network n3\n") {
		t.Errorf("again: %v\n%s", err, out)
	}
}

func TestAnImportSaysWhatItCannotRead(t *testing.T) {
	c := startLeading(t)
	onos := formerONOS(t, nil)
	other := printed(t, nil)
	for _, x := range []struct {
		args []string
		want string
	}{
		{nil, "--from is required"},
		{[]string{"--from", "ftp://onos"}, "http://HOST:PORT"},
		{[]string{"--from", "missing.json"}, "no such file"},
		{[]string{"--from", onos, "--from-user", "guest"}, "read the networks of ONOS: the server responded with"},
		{[]string{"--from", onos, "--ports", saveText(t, `{"error":"no"}`)}, "`kubevirt-ports -j`"},
		{[]string{"--from", other}, "--from"},
	} {
		if out, err := imports(t, c, x.args...); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%v: %v, want something about %q\n%s", x.args, err, x.want, out)
		}
	}
	if out, err := imports(t, c, "--from", onos); err != nil || !strings.Contains(out, "ports are missing") || !strings.Contains(out, "ONOS has no objects") {
		t.Errorf("an empty ONOS: %v\n%s", err, out)
	}
}

// docs/tasks/moving-from-onos.md hands over what ONOS's shell prints.
func TestTheAPIConfigurationOfONOSCanBePosted(t *testing.T) {
	c := startLeading(t)
	config, err := os.ReadFile(recorded + "apiconfig-typical-https.json")
	if err != nil {
		t.Fatal(err)
	}
	if status, text := call(t, c, http.MethodPost, "/onos/kubevirtnode/api-config", string(config)); status != http.StatusCreated {
		t.Errorf("%d %s", status, text)
	}
}

func TestImportWarnsOfAmbiguousUplinksAndSharedVLANsUntilPhysicalNetworkIsSet(t *testing.T) {
	c := startLeading(t)
	network := func(id, vlan, more string) string {
		return fmt.Sprintf(`{"networkId":%[1]q,"name":%[1]q,"type":"VLAN","segmentId":%q,"mtu":1500,"gatewayIp":"10.0.0.1","defaultRoute":true,
			"cidr":"10.0.0.0/24","ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}%s}`, id, vlan, more)
	}
	from := formerONOS(t, map[string][]any{"network": {
		parsed(t, network("red", "7", "")), parsed(t, network("blue", "7", "")),
		parsed(t, network("lan1", "8", "")), parsed(t, network("lan2", "8", "")), // named after their uplinks
	}})
	nodes := printed(t, []any{parsed(t, `{"hostname":"w1","type":"WORKER","managementIp":"127.0.0.1","dataIp":"127.0.0.1",
		"phyIntfs":[{"network":"lan1","intf":"eth1"},{"network":"lan2","intf":"eth2"}]}`)})
	out, err := imports(t, c, "--from", from, "--nodes", nodes)
	for _, want := range []string{
		"network red has several possible uplinks on node w1 (lan1, lan2)", "network blue has several", "networks red and blue share VLAN id 7",
	} {
		if err != nil || !strings.Contains(out, want) || strings.Count(out, "Warning: ") != 3 {
			t.Fatalf("error %v; want three warnings, one with %q:\n%s", err, want, out)
		}
	}
	fixed := saveText(t, "["+network("red", "7", `,"physicalNetwork":"lan1"`)+","+network("blue", "7", `,"physicalNetwork":"lan2","dhcp":false`)+"]")
	if out, err := command(t, "apply", "--url", "http://"+c.restListen, "-f", fixed); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	// The fields that ONOS lacks are no difference, so --replace keeps them.
	if out, err = imports(t, c, "--from", from, "--nodes", nodes, "--replace"); err != nil || strings.Contains(out, "Warning: ") || strings.Contains(out, "To be replaced") {
		t.Errorf("error %v; want no warning and nothing to replace:\n%s", err, out)
	}
}
