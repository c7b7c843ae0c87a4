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
