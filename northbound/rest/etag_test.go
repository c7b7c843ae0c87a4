package rest

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func (l *lab) callIfMatch(etag, method, path, body string) *reply {
	l.t.Helper()
	return l.send(method, path, map[string]string{"Authorization": adminAuth, "Content-Type": jsonType, "If-Match": etag}, &body)
}

func (l *lab) etag(path string) string {
	l.t.Helper()
	return l.must(200, "GET", path, "").header.Get("ETag")
}

func TestAWriteWithAnOutdatedETagIsRefused(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	node := func(ip int) string {
		return fmt.Sprintf(`{"nodes":[{"hostname":"w","type":"WORKER","managementIp":"127.0.0.%d"}]}`, ip)
	}
	l.must(201, "POST", nodesPath, node(1))
	type versions struct{ get, put, first, second string }
	all := []versions{{nodesPath + "/w", nodesPath, node(2), node(3)}}
	for path, field := range map[string]string{
		"/network/free": "name", "/security-group/g": "name", "/router/blue": "description", portA: "vmName", "/loadbalancer/web": "description", "/floating-ip/a": "podName",
	} {
		_, put, first := edit{"PUT", path, `"` + field + `":"first"`, ""}.request()
		all = append(all, versions{put, put, first, strings.Replace(first, `"first"`, `"second"`, 1)})
	}
	for _, v := range all {
		read := l.etag(v.get)
		expect := func(status int, etag, method, path, body string) {
			t.Helper()
			if got := l.callIfMatch(etag, method, path, body); got.status != status {
				t.Errorf("%s %s with If-Match %s: %d %s, want %d", method, path, etag, got.status, got.body, status)
			}
		}
		expect(412, "W/"+read, "PUT", v.put, v.first)
		expect(200, `"0", `+read, "PUT", v.put, v.first)
		written := l.etag(v.get)
		expect(412, read, "PUT", v.put, v.second)
		expect(412, read, "DELETE", v.get, "")
		if l.etag(v.get) != written {
			t.Errorf("%s: a refused write was stored", v.get)
		}
		expect(200, "*", "PUT", v.put, v.second)
		expect(204, l.etag(v.get), "DELETE", v.get, "")
	}
}

func TestAChangeOfStatusKeepsTheETag(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	method, path, text := edit{"PUT", "/router/red", `"description":"new"`, ""}.request()
	read := l.etag(path)
	apply := func(o model.Object) {
		if err := l.db.Apply(l.db.Snapshot().Revision(), []state.Event{{Kind: model.KindRouterStatus, Key: "red", Object: o}}); err != nil {
			t.Fatal(err)
		}
	}
	apply(&model.RouterStatus{Name: "red", Life: l.db.Snapshot().Router("red").Created, Gateway: "gw1"})
	defer apply(nil)
	if got := l.must(200, "GET", path, ""); !strings.Contains(string(got.body), "gw1") || got.header.Get("ETag") != read {
		t.Errorf("ETag %s, want %s, in %s", got.header.Get("ETag"), read, got.body)
	}
	if got := l.callIfMatch(read, method, path, text); got.status != 200 {
		t.Errorf("%d %s", got.status, got.body)
	}
}

func TestOfSixteenWritersWithOneETagExactlyOneSucceeds(t *testing.T) {
	t.Parallel()
	l := newTwoTenants(t)
	read := l.etag(networkingPath + "/router/red")
	statuses := make([]int, 16)
	var writers sync.WaitGroup
	for i := range statuses {
		writers.Go(func() {
			changes := fmt.Sprintf(`"description":"%d"`, i)
			if i%2 == 0 { // an allocation takes another path through the store
				changes += `,"external":{"network":"office"}`
			}
			method, path, text := edit{"PUT", "/router/red", changes, ""}.request()
			statuses[i] = l.callIfMatch(read, method, path+"?allocate=true", text).status
		})
	}
	writers.Wait()
	if got := fmt.Sprint(statuses); strings.Count(got, "200") != 1 || strings.Count(got, "412") != 15 {
		t.Errorf("statuses %s", got)
	}
}
