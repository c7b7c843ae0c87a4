package server

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/goleak"

	"kvnet/server/servertest"
	"kvnet/southbound/stats"
)

func TestThePageOfMetricsNamesThemAll(t *testing.T) {
	registry := prometheus.NewRegistry()
	start(t, registry, func(c *Config) { c.MetricsTraffic = true })
	descs := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(descs)
		close(descs)
	}()
	name := regexp.MustCompile(`fqName: "([a-z_]+)"`)
	published := map[string]bool{}
	for d := range descs {
		m := name.FindStringSubmatch(d.String())
		if m == nil {
			t.Fatalf("no name in %s", d)
		}
		if !strings.HasPrefix(m[1], "go_") && !strings.HasPrefix(m[1], "process_") {
			published[m[1]] = true
		}
	}
	text, err := os.ReadFile("../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	ofServers, _, _ := strings.Cut(string(text), "\n## Agents\n") // package agent tests the rest
	described := map[string]bool{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\|").FindAllStringSubmatch(ofServers, -1) {
		if described[m[1]] {
			t.Errorf("the page has %s twice", m[1])
		}
		described[m[1]] = true
	}
	for n := range published {
		if !described[n] {
			t.Errorf("the page lacks %s", n)
		}
	}
	for n := range described {
		if !published[n] && !strings.HasPrefix(n, "kvnet_traffic_") { // package rest has those
			t.Errorf("the page has %s, which does not exist", n)
		}
	}
	if len(described) < 30 {
		t.Errorf("the page has only %q", slices.Sorted(maps.Keys(described)))
	}
}

func TestONOSGaugesNeedMetricsTraffic(t *testing.T) {
	for _, traffic := range []bool{false, true} {
		registry := prometheus.NewRegistry()
		start(t, registry, func(c *Config) { c.MetricsTraffic = traffic })
		if exported := registry.Unregister(stats.NewGauges(nil)); exported != traffic {
			t.Errorf("--metrics-traffic=%t: exported: %t", traffic, exported)
		}
	}
}

func TestTheOnlyMemberLeadsAndIsUpToDate(t *testing.T) {
	c := start(t, prometheus.NewRegistry())
	type member struct {
		Name, Address, State, Version string
		Leader                        bool
		Term, Lag                     int64
	}
	want := member{Name: "test", Address: "127.0.0.1:7946", State: "alive", Version: c.Version, Leader: true, Term: 1}
	var body string
	servertest.Eventually(t, "the member leads", func() bool {
		var v struct{ Members []member }
		_, body = servertest.Call(t, c.RESTListen, http.MethodGet, "/kvnet/v1/members", "")
		return json.Unmarshal([]byte(body), &v) == nil && len(v.Members) == 1 && v.Members[0] == want
	})
	var nodes struct {
		Nodes []struct {
			ID, IP  string
			TCPPort int
		}
	}
	if _, body := servertest.Call(t, c.RESTListen, http.MethodGet, "/onos/v1/cluster", ""); json.Unmarshal([]byte(body), &nodes) != nil || len(nodes.Nodes) != 1 ||
		nodes.Nodes[0].ID != "test" || nodes.Nodes[0].IP != "127.0.0.1" || nodes.Nodes[0].TCPPort != 7946 {
		t.Errorf("ONOS's form of the cluster: %s", body)
	}
}

// The stream is open when the server is told to stop, and nothing is left.
func TestServerStopsBelowAStreamOfEvents(t *testing.T) {
	before := goleak.IgnoreCurrent()
	var stream *http.Response
	t.Run("server", func(t *testing.T) {
		c := start(t, prometheus.NewRegistry())
		req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+c.RESTListen+"/kvnet/v1/events", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("guest", "guest")
		stream, err = http.DefaultClient.Do(req) //nolint:bodyclose // closed below, after the server
		if err != nil {
			t.Fatal(err)
		}
	})
	if _, err := io.Copy(io.Discard, stream.Body); err != nil {
		t.Errorf("the stream ends with %v", err)
	}
	_ = stream.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	if err := goleak.Find(before); err != nil {
		t.Error(err)
	}
}

func TestOnlyTheAdministratorsFaultsAndPoolsHaveGauges(t *testing.T) {
	registry := prometheus.NewRegistry()
	c := start(t, registry)
	write := func(path, body string) {
		t.Helper()
		servertest.Eventually(t, "POST "+path, func() bool {
			status, _ := servertest.Call(t, c.RESTListen, http.MethodPost, "/onos/kubevirtnetworking/"+path, body)
			return status == http.StatusCreated
		})
	}
	write("network", `{"networkId":"lan","name":"lan","type":"FLAT","mtu":1500,"cidr":"192.0.2.0/24","gatewayIp":"192.0.2.1","defaultRoute":true,
		"ipPool":{"start":"192.0.2.10","end":"192.0.2.11"}}`)
	write("port", `{"vmName":"a","networkId":"lan","macAddress":"02:00:00:00:00:01","ipAddress":"192.0.2.10","securityGroups":["missing"]}`)
	servertest.Eventually(t, "the pool has one free address, and nothing is a problem", func() bool {
		return testutil.GatherAndCompare(registry, strings.NewReader(`
# HELP kvnet_pool_free_addresses Free addresses in a pool of a FLAT or VLAN network.
# TYPE kvnet_pool_free_addresses gauge
kvnet_pool_free_addresses{network="lan",pool="ipPool"} 1
# HELP kvnet_problems Problems of kvnet check with servers, nodes, gateways and switches, by check. Those of tenants' objects do not count.
# TYPE kvnet_problems gauge
kvnet_problems{check="node"} 0
`), "kvnet_pool_free_addresses", "kvnet_problems") == nil
	})
}
