package rest

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// fakeTraffic gives each object 42 bytes, a reason for drops and two members. The switch of "lost" does not respond.
func fakeTraffic(_ context.Context, objects []model.Object) ([]api.Traffic, error) {
	out := make([]api.Traffic, len(objects))
	for i, o := range objects {
		out[i] = api.Traffic{
			Kind: string(o.Kind()), Key: o.Key(), Sent: api.TrafficCounter{Packets: 1, Bytes: 42},
			Drops: []api.Drops{{Reason: "noRoute", Packets: 3}}, Members: []api.MemberTraffic{{Address: "10.0.0.5"}, {Address: "10.0.0.6"}},
		}
		if o.Key() == "lost" {
			out[i].Unread = []string{"gw1/br-int"}
		}
	}
	return out, nil
}

func notLeading(context.Context, []model.Object) ([]api.Traffic, error) {
	return nil, errors.New("not the leader")
}

func TestAFollowerForwardsTrafficRequests(t *testing.T) {
	t.Parallel()
	leader := newLab(t, func(c *Config) { c.Traffic = fakeTraffic })
	follower := newLab(t, func(c *Config) { c.Traffic, c.Leader = notLeading, remoteLeader(leader.server.AnswerPassed) })
	leader.must(201, "POST", networksPath, networkBody("app"))
	leader.must(201, "POST", networkingPath+"/port", `{"vmName":"x","networkId":"app","macAddress":"02:00:00:00:00:0a"}`)
	for _, c := range []struct {
		path   string
		status int
		part   string
	}{
		{"port/02:00:00:00:00:0A", 200, `"bytes":42`},
		{"port", 200, `"key":"02:00:00:00:00:0a"`},
		{"router", 200, `"items":[]`},
		{"router/blue%2Fedge", 404, "blue/edge"},
		{"network/app", 404, "no traffic counters"},
	} {
		r := follower.send("GET", ownPath+"/traffic/"+c.path, map[string]string{"Authorization": viewerAuth}, nil)
		if r.status != c.status || !strings.Contains(string(r.body), c.part) {
			t.Errorf("%s: %d %s, want %d with %s", c.path, r.status, r.body, c.status, c.part)
		}
	}
}

func TestTrafficMetricsAreBoundedAndDocumented(t *testing.T) {
	t.Parallel()
	db := state.New()
	var routers []model.Object
	for i, name := range []string{"old", "lost", "newer", "a-newest"} {
		routers = append(routers, &model.Router{Name: name, Created: int64(i + 1), Modified: int64(i + 1)})
	}
	manual, err := os.ReadFile("../../docs/reference/metrics.md")
	if err = errors.Join(err, db.Replace(9, routers)); err != nil {
		t.Fatal(err)
	}
	scrape := func(read TrafficReader) string {
		w := httptest.NewRecorder()
		metricsHandler(nil, trafficMetrics{db, read, 3}.handler()).ServeHTTP(w, httptest.NewRequest("GET", trafficMetricsPath, nil))
		return w.Body.String()
	}
	text := scrape(fakeTraffic)
	for part, want := range map[string]int{
		`kvnet_traffic_bytes_total{direction="sent",key="old",kind="router",name="",tenant=""} 42`: 1,
		`reason="noRoute",tenant=""} 3`: 2, `"lost"`: 0, `"a-newest"`: 0, `member_bytes_total{direction="sent"`: 3,
		`omitted{kind="router"} 2`: 1, `omitted{kind="member"} 1`: 1,
	} {
		if got := strings.Count(text, part); got != want {
			t.Errorf("%d times %s, want %d:\n%s", got, part, want, text)
		}
	}
	for _, m := range regexp.MustCompile(`# TYPE (\w+)`).FindAllStringSubmatch(text, -1) {
		if !strings.Contains(string(manual), "`"+m[1]+"`") {
			t.Errorf("docs/reference/metrics.md lacks %s", m[1])
		}
	}
	if text := scrape(notLeading); text != "" {
		t.Errorf("a follower exports %s", text)
	}
}

func TestTrafficMetricsShareTheLimitAmongNamespaces(t *testing.T) {
	t.Parallel()
	var balancers []model.Object
	for i, name := range []string{"red1", "red2", "red3", "blue1"} {
		lb := &model.LoadBalancer{Name: name, Created: int64(i + 1), Modified: int64(i + 1)}
		lb.Origin.Namespace = name[:len(name)-1]
		balancers = append(balancers, lb)
	}
	db := state.New()
	if err := db.Replace(9, balancers); err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	trafficMetrics{db, fakeTraffic, 2}.handler().ServeHTTP(w, httptest.NewRequest("GET", trafficMetricsPath, nil))
	for name, want := range map[string]bool{"red1": true, "red2": false, "red3": false, "blue1": true} {
		for _, label := range []string{"key", "loadbalancer"} {
			if got := strings.Contains(w.Body.String(), label+`="`+name+`"`); got != want {
				t.Errorf("series with %s=%s: %t, want %t", label, name, got, want)
			}
		}
	}
}
