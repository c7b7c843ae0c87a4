package rest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// watching is an Inspector with something to tell.
type watching struct{ quiet }

var watchedFlows = []api.FlowView{
	{Switch: "of:0000000000000001", Owner: "snat/r1", Rule: "table=31,actions=drop", State: "installed"},
	{Switch: "of:0000000000000001", Owner: "snat/r10", Rule: "table=32,actions=drop", State: "pending"},
	{Switch: "of:0000000000000002", Owner: "snat/r1/port/a", Rule: "table=31,actions=drop", State: "refused", Reason: "a<b"},
}

// Flows has one rule on each page, unless the filter excludes it.
func (watching) Flows(q FlowsQuery) (page api.FlowsReport, err error) {
	i := max(0, slices.IndexFunc(watchedFlows, func(f api.FlowView) bool { return f.Owner == q.From.Owner }))
	if f := watchedFlows[i]; (q.Switch == 0 || q.Switch.String() == f.Switch) && (q.Owner == "" || q.Owner == f.Owner) {
		page.Flows = []api.FlowView{f}
	}
	if i+1 < len(watchedFlows) {
		page.Continue = FlowsCursor{Switch: 1, Owner: watchedFlows[i+1].Owner}.Token()
	} else if q.Owner == "" {
		page.Waiting = []api.WaitingView{{Owner: "lb/web", For: "port"}}
	}
	return page, nil
}

func (watching) Switches() []api.SwitchView {
	return []api.SwitchView{{ID: "of:0000000000000001", Address: "10.0.0.1:5", Node: "gw", Role: model.RoleMaster,
		Generation: 1<<63 + 1, Flows: 5, Groups: 1, LastError: "e", Connected: true, TLS: true}}
}

func (watching) Cluster() []MemberView {
	return []MemberView{{"kvnet", "127.0.0.1", 7946, "READY", time.UnixMilli(1700000000123)}}
}

// elsewhere is an Inspector of a server that doesn't lead.
type elsewhere struct{ watching }

func (elsewhere) Flows(FlowsQuery) (api.FlowsReport, error) {
	return api.FlowsReport{}, errors.New(`ask "server-2"`)
}

func TestFlowsAreToldByTheLeaderOnly(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Inspector = elsewhere{} })
	r := l.must(503, "GET", ownPath+"/flows", "")
	if !strings.Contains(string(r.body), `server-2`) || r.header.Get("Retry-After") == "" {
		t.Errorf("%s, Retry-After %q", r.body, r.header.Get("Retry-After"))
	}
	l.must(400, "GET", ownPath+"/flows?switch=br-int", "")
	l.must(200, "GET", ownPath+"/switches", "")
}

// otherServer is a leader that is always elsewhere.
type otherServer struct{ *Server }

func (otherServer) Elsewhere() bool { return true }

func (o otherServer) Ask(ctx context.Context, request []byte) ([]byte, error) {
	return o.AnswerPassed(ctx, request)
}

func TestEveryServerJoinsThePagesOfRules(t *testing.T) {
	t.Parallel()
	leader := newLab(t, func(c *Config) { c.Inspector = watching{} })
	follower := newLab(t, func(c *Config) { c.Inspector, c.Leader = elsewhere{}, otherServer{leader.server} })
	const (
		f1      = `{"switch":"of:0000000000000001","owner":"snat/r1","rule":"table=31,actions=drop","state":"installed","reason":""}`
		f2      = `{"switch":"of:0000000000000001","owner":"snat/r10","rule":"table=32,actions=drop","state":"pending","reason":""}`
		f3      = `{"switch":"of:0000000000000002","owner":"snat/r1/port/a","rule":"table=31,actions=drop","state":"refused","reason":"a<b"}`
		waiting = `"waiting":[{"owner":"lb/web","for":"port"}]`
	)
	second, third := FlowsCursor{1, "snat/r10"}.Token(), FlowsCursor{1, "snat/r1/port/a"}.Token()
	for _, l := range []*lab{leader, follower} {
		for query, want := range map[string]string{
			"":                           `{"flows":[` + f1 + `,` + f2 + `,` + f3 + `],` + waiting + `}`,
			"?owner=snat%2Fr10":          `{"flows":[` + f2 + `],"waiting":[]}`,
			"?switch=of:2":               `{"flows":[` + f3 + `],` + waiting + `}`,
			"?owner=sna":                 `{"flows":[],"waiting":[]}`,
			"?limit=1":                   `{"flows":[` + f1 + `],"waiting":[],"continue":"` + second + `"}`,
			"?limit=1&continue=" + third: `{"flows":[` + f3 + `],` + waiting + `}`,
		} {
			if r := l.must(200, "GET", ownPath+"/flows"+query, ""); string(r.body) != want {
				t.Errorf("flows%s: %s\nwant %s", query, r.body, want)
			}
		}
		l.must(400, "GET", ownPath+"/flows?continue=x", "")
		l.must(400, "GET", ownPath+"/flows?limit=10001", "")
	}
}

// deposed loses the leadership after its first page.
type deposed struct{ watching }

func (d deposed) Flows(q FlowsQuery) (api.FlowsReport, error) {
	if q.From != (FlowsCursor{}) {
		return elsewhere{}.Flows(q)
	}
	return d.watching.Flows(q)
}

func TestAnIncompleteListOfRulesIsAnError(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Inspector = deposed{} })
	resp, err := client.Client{URL: "http://" + l.server.Addr().String(), User: "onos", Password: "rocks"}.Open(t.Context(), "GET", ownPath+"/flows", nil)
	if err != nil {
		return // the connection was closed before the header
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err == nil {
		t.Errorf("the response looks complete: %s", body)
	}
}

func TestInspection(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Inspector = watching{} })
	l.must(400, "GET", ownPath+"/flows?switch=br-int", "")
	if r := l.must(200, "GET", ownPath+"/switches", ""); string(r.body) != `{"switches":[{"id":"of:0000000000000001","address":"10.0.0.1:5","node":"gw",`+
		`"role":"MASTER","generation":9223372036854775809,"flows":5,"groups":1,"lastError":"e","connected":true,"tls":true}]}` {
		t.Errorf("switches %s", r.body)
	}
	if r := l.must(200, "GET", "/onos/v1/cluster", ""); string(r.body) != `{"nodes":[{"id":"kvnet","ip":"127.0.0.1","tcpPort":7946,"status":"READY","lastUpdate":"1700000000123"}]}` {
		t.Errorf("cluster %s", r.body)
	}
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(200, "GET", networksPath, "")
	l.must(404, "GET", networksPath+"/x", "")
	l.call("FOO", networksPath, "")
	l.send("GET", networksPath, nil, nil)
	l.must(404, "GET", "/nowhere", "")
	get := func(path string) *http.Response {
		resp, err := l.client.Get("http://" + l.server.MetricsAddr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	resp := get("/metrics")
	b, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err != nil || resp.StatusCode != 200 {
		t.Fatalf("metrics: %d %v", resp.StatusCode, err)
	}
	for _, want := range []string{
		`kvnet_build_info{goversion="`, `version="test"} 1`,
		`kvnet_rest_request_duration_seconds_count{method="GET",route="` + networksPath + `",status="200"} 1`,
		`kvnet_rest_request_duration_seconds_count{method="GET",route="` + networksPath + `/:id",status="404"} 1`,
		`kvnet_rest_request_duration_seconds_count{method="other",route="none",status="405"} 1`,
		`kvnet_rest_request_duration_seconds_count{method="GET",route="none",status="404"} 1`,
		`kvnet_rest_auth_failures_total 1`,
	} {
		if !bytes.Contains(b, []byte(want)) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	resp = get("/other")
	_ = resp.Body.Close()
	if resp.StatusCode != 404 || resp.Header.Get("Content-Type") != jsonType {
		t.Errorf("beside the metrics: %d %v", resp.StatusCode, resp.Header)
	}
}
