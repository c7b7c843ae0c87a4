package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

func TestTheServerSendsOnlyTheSelectedObjects(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const file = `networks: [{name: NS/app, cidr: 10.N.0.0/24}]
routers: [{name: NS-edge, internal: [NS/app]}]
ports: [{vmName: web, networkId: NS/app, macAddress: "02:00:00:00:0N:0a", ipAddress: 10.N.0.10}, {vmName: db, networkId: NS/app, macAddress: "02:00:00:00:0N:0b"}]
loadbalancers: [{name: NS-shop, networkId: NS/app, vip: 10.N.0.200}]
floating-ips: [{id: NS-ip, routerName: NS-edge, networkName: NS/app, fixedIp: 10.N.0.10}]`
	for i, namespace := range []string{"red", "redder"} {
		l.expect(l.apply(strings.NewReplacer("NS", namespace, ".N.", fmt.Sprintf(".%d.", i), "0N", fmt.Sprint("0", i)).Replace(file)), "floating-ip/.* created")
	}
	const redWeb, redDB, redderWeb = "02:00:00:00:00:0a", "02:00:00:00:00:0b", "02:00:00:00:01:0a"
	for query, want := range map[string][]string{
		"namespace=red":                           {"red/app", "red-ip", "red-shop", redWeb, redDB},
		"network=red/app":                         {"red/app", "red-ip", "red-shop", redWeb, redDB},
		"name=web":                                {redWeb, redderWeb},
		"name=web&namespace=redder":               {redderWeb},
		"name=red/web&name=02-00-00-00-00-0B":     {redWeb, redDB},
		"name=10.1.0.10&name=10.0.0.200":          {"red-shop", redderWeb},
		"name=app&kind=network":                   {"red/app", "redder/app"},
		"name=app&kind=" + string(model.KindPort): nil,
	} {
		list, err := client.Collection[api.StoredObject]{Path: "/kvnet/v1/objects?" + query, Wrapper: "objects"}.List(t.Context(), l.admin)
		var got []string
		for _, o := range list {
			got = append(got, o.Key)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", query, got, err, want)
		}
	}
}

func TestACommandForOnePortListsNoOthers(t *testing.T) {
	var requests []string
	s, _ := sessionWithSelections(t, func(w http.ResponseWriter, r *http.Request) {
		requests = append(requests, r.URL.RequestURI())
		fmt.Fprint(w, `{}`)
	})
	s.Namespace, s.Format, s.IgnoreNotFound = "red", Wide, true
	want := []string{"/kvnet/v1/objects?kind=port&name=web&namespace=red", "/kvnet/v1/bindings?name=web&namespace=red"}
	if err := s.Get(t.Context(), ports, []string{"web"}); err != nil || !slices.Equal(requests, want) {
		t.Errorf("got %q, %v", requests, err)
	}
}

func TestTheAddressesOfATunnelNetworkListNoOtherObjects(t *testing.T) {
	s, _ := sessionWithSelections(t, func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case query.Get("network") != "app":
			t.Errorf("the command has asked for %s", r.URL)
		case query.Get("kind") == string(model.KindNetwork):
			fmt.Fprint(w, `{"objects":[{"key":"app","object":{"networkId":"app","name":"app","type":"VXLAN","segmentId":"5","mtu":1400,
				"cidr":"10.0.0.0/24","gatewayIp":"10.0.0.1","defaultRoute":true,"ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}}}]}`)
		default:
			fmt.Fprint(w, `{}`)
		}
	})
	s.Filter.Network = "app"
	if rows, err := s.rows(t.Context(), addresses); err != nil || len(rows) == 0 || rows[0].key != "app/10.0.0.1" {
		t.Errorf("got %v, %v", rows, err)
	}
}

// manyFlows serves a page of rules for each of more switches than fit into a batch.
func manyFlows(w http.ResponseWriter, r *http.Request) {
	var page api.FlowsReport
	if strings.HasSuffix(r.URL.Path, "/flows") {
		n, _ := strconv.Atoi(r.URL.Query().Get("continue"))
		page.Flows = slices.Repeat([]api.FlowView{{Switch: fmt.Sprint("of:", n), Owner: "o", Rule: "r"}}, api.MaxFlowsPage)
		if n < flowsPerBatch/api.MaxFlowsPage {
			page.Continue = fmt.Sprint(n + 1)
		}
		_ = json.NewEncoder(w).Encode(page)
		return
	}
	fmt.Fprint(w, `{}`)
}

func TestALongListOfRulesIsOneDocument(t *testing.T) {
	const want = flowsPerBatch + api.MaxFlowsPage
	s, out := sessionWith(t, manyFlows)
	s.Format = JSON
	var report api.FlowsReport
	if err := errors.Join(s.Get(t.Context(), flows, nil), json.Unmarshal([]byte(out.String()), &report)); err != nil || len(report.Flows) != want {
		t.Errorf("%d rules, %v", len(report.Flows), err)
	}
}

func TestBatchesAreJoinedAsIfTheyWereOneList(t *testing.T) {
	rows := switchesByID{}.flowRows([]api.FlowView{{Switch: "a", Rule: "[1]"}, {Switch: "b", Rule: "[2]"}, {Switch: "c", Rule: "[3]"}})
	k := *flows
	k.batches = func(context.Context, Session) iter.Seq2[[]row, error] {
		return func(yield func([]row, error) bool) {
			_ = yield(rows[:2], nil) && yield(nil, nil) && yield(rows[2:], nil)
		}
	}
	for _, format := range []Format{Table, Wide, Name, JSON, YAML} {
		var got, want strings.Builder
		err := errors.Join(Session{Format: format, Out: &got}.Get(t.Context(), &k, nil), Session{Format: format, Out: &want}.printRows(&k, nil, rows))
		if err != nil || got.String() != want.String() {
			t.Errorf("%s: %v\n%s\nwant\n%s", format, err, &got, &want)
		}
	}
}

func TestASupportBundleHasEveryPageOfRules(t *testing.T) {
	s, _ := sessionWith(t, manyFlows)
	var archive bytes.Buffer
	if err := s.SupportBundle(t.Context(), &archive); err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(&archive)
	if err != nil {
		t.Fatal(err)
	}
	files, rules := tar.NewReader(z), 0
	for h, err := files.Next(); err == nil; h, err = files.Next() {
		var page api.FlowsReport
		if strings.HasPrefix(h.Name, "kvnet-support/flows") && json.NewDecoder(files).Decode(&page) == nil {
			rules += len(page.Flows)
		}
	}
	if rules != flowsPerBatch+api.MaxFlowsPage {
		t.Errorf("the bundle has %d rules", rules)
	}
}
