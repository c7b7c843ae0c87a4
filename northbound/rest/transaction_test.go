package rest

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/northbound/api"
)

const transactionPath = ownPath + "/transaction"

func requestsOf(edits ...edit) (requests []api.WriteRequest) {
	for _, e := range edits {
		method, path, text := e.request()
		requests = append(requests, api.WriteRequest{Method: method, Path: path, Body: []byte(text)})
	}
	return requests
}

func listOf(requests ...api.WriteRequest) string {
	text, _ := json.Marshal(api.Transaction{Requests: requests})
	return string(text)
}

func decoded[T any](t *testing.T, r *reply) (v T) {
	t.Helper()
	if err := json.Unmarshal(r.body, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

var floatingIPSwap = []edit{
	{"PUT", "/floating-ip/a", `"floatingIp":"192.0.2.12"`, ""},
	{"PUT", "/floating-ip/b", `"floatingIp":"192.0.2.11"`, ""},
}

func TestTwoObjectsSwapTheirValuesInATransaction(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	const portB = "/port/02:00:00:00:00:02"
	for _, swap := range [][]edit{
		floatingIPSwap,
		{{"PUT", "/floating-ip/a", `"vmName":"b","fixedIp":"10.0.0.12"`, ""}, {"PUT", "/floating-ip/b", `"vmName":"a","fixedIp":"10.0.0.11"`, ""}},
		{{"PUT", portA, `"ipAddress":"10.0.0.12"`, ""}, {"PUT", portB, `"ipAddress":"10.0.0.11"`, ""}},
		{{"PUT", "/loadbalancer/web", `"vip":"10.0.0.22"`, ""}, {"PUT", "/loadbalancer/www", `"vip":"10.0.0.20"`, ""}},
		{{"PUT", "/loadbalancer/web", tcpPorts(443, 443), ""}, {"PUT", "/loadbalancer/tls", tcpPorts(80, 80), ""}},
		{{"PUT", "/network/red", `"segmentId":"2"`, ""}, {"PUT", "/network/blue", `"segmentId":"1"`, ""}},
		{{"PUT", "/network/v1", `"segmentId":"2"`, ""}, {"PUT", "/network/v2", `"segmentId":"1"`, ""}},
		{{"PUT", "/router/red", `"internal":["blue"]`, ""}, {"PUT", "/router/blue", `"internal":["red"]`, ""}},
		{{"PUT", "/router/red", `"mac":"02:00:00:00:01:02"`, ""}, {"PUT", "/router/blue", `"mac":"02:00:00:00:01:01"`, ""}},
	} {
		half := decoded[errorJSON](t, l.must(409, "POST", transactionPath, listOf(requestsOf(swap[0])...)))
		if half.Holder == nil || !strings.HasSuffix(swap[1].path, "/"+half.Holder.Key) || half.Request == nil {
			t.Errorf("only %v: %+v", swap[0], half)
		}
		before := l.db.Snapshot().Revision()
		for _, r := range decoded[api.TransactionReport](t, l.must(200, "POST", transactionPath, listOf(requestsOf(swap...)...))).Results {
			if r.Status != 200 || strings.Contains(strings.Join(r.Warnings, ""), "older") {
				t.Errorf("%v: %+v", swap, r)
			}
		}
		l.expectRefused(409, edit{"PUT", swap[0].path, "", "is in use by"})
		if written := l.db.Snapshot().Revision() - before; written != 1 {
			t.Errorf("%v took %d revisions", swap, written)
		}
		l.must(200, "POST", transactionPath, listOf(requestsOf(edit{"PUT", swap[1].path, "", ""}, edit{"PUT", swap[0].path, "", ""})...))
	}
}

func TestATransactionThatChangesNothingKeepsTheETags(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	same := requestsOf(edit{"PUT", portA, "", ""})[0]
	same.IfMatch = l.must(200, "GET", same.Path, "").header.Get("ETag")
	for range 2 {
		l.must(200, "POST", transactionPath, listOf(same))
	}
}

func TestADryRunTriesATransaction(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	before := l.db.Snapshot().Revision()
	swap := api.WriteRequest{Method: "POST", Path: transactionPath, Body: []byte(listOf(requestsOf(floatingIPSwap...)...))}
	results := decoded[api.DryRunReport](t, l.must(200, "POST", ownPath+"/dry-run", listOf(swap, requestsOf(edit{"PUT", "/floating-ip/a", "", ""})[0]))).Results
	if results[0].Status != 200 || len(results[0].Results) != 2 || results[1].Status != 409 || l.db.Snapshot().Revision() != before {
		t.Errorf("got %+v", results)
	}
}

func TestARefusedTransactionStoresNothing(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	harmless := requestsOf(edit{"PUT", "/security-group/g", `"description":"new"`, ""})[0]
	outdated := requestsOf(edit{"PUT", "/floating-ip/a", "", ""})[0]
	outdated.IfMatch = `"1"`
	for _, c := range []struct {
		request api.WriteRequest
		status  int
		want    string
	}{
		{outdated, 412, "has changed since it was read"},
		{requestsOf(edit{"POST", "/network/red", `"networkId":"copy"`, ""})[0], 409, "segmentId 1 is in use by network red"},
		{api.WriteRequest{Method: "DELETE", Path: networkingPath + "/router/red"}, 409, "router red is still in use"},
		{harmless, 400, "security group g is written twice"},
		{requestsOf(edit{"POST", "/router/far", "", ""})[0], 409, "far already exists"},
		{requestsOf(edit{"PUT", "/router/far", `"mac":"x"`, ""})[0], 400, "mac"},
		{api.WriteRequest{Method: "DELETE", Path: networkingPath + "/router/none"}, 404, "not found"},
		{api.WriteRequest{Method: "DELETE", Path: nodesPath + "/none"}, 404, "does not exist"},
		{api.WriteRequest{Method: "GET", Path: networksPath}, 400, "is not a write"},
		{api.WriteRequest{Method: "POST", Path: transactionPath, Body: []byte(listOf(harmless))}, 404, "no route writes"},
	} {
		before := l.db.Snapshot().Revision()
		got := decoded[errorJSON](t, l.must(c.status, "POST", transactionPath, listOf(harmless, c.request)))
		if !strings.Contains(got.Message, c.want) || got.Request == nil || *got.Request != 1 || l.db.Snapshot().Revision() != before {
			t.Errorf("%s %s: got %+v, want %q for request 1, and no write", c.request.Method, c.request.Path, got, c.want)
		}
	}
	l.must(400, "POST", transactionPath, listOf(slices.Repeat([]api.WriteRequest{harmless}, api.MaxTransactionRequests+1)...))
}

func TestExplicitValuesOfATransactionWinOverAutomaticOnes(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	post := func(path, text string) api.WriteRequest {
		return api.WriteRequest{Method: "POST", Path: networkingPath + path + "?allocate=true", Body: []byte(text)}
	}
	requests := []api.WriteRequest{
		post("/router", `{"name":"r","external":{"network":"out"}}`),
		post("/port", `{"vmName":"vm","networkId":"out","macAddress":"02:00:00:00:00:01","ipAddress":"auto"}`),
	}
	for host := 102; host <= 199; host++ {
		requests = append(requests, post("/floating-ip", fmt.Sprintf(`{"id":"%d","routerName":"r","networkName":"out","floatingIp":"192.0.2.%[1]d"}`, host)))
	}
	l.must(200, "POST", transactionPath, listOf(append(requests, post("/network", body(twoTenants[0][1])))...))
	db := l.db.Snapshot()
	got := []netip.Addr{db.Router("r").SNATIP(), db.PortByKey("02:00:00:00:00:01").IP}
	if slices.SortFunc(got, netip.Addr.Compare); fmt.Sprint(got) != "[192.0.2.100 192.0.2.101]" {
		t.Errorf("the router and the port got %v", got)
	}
}
