package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3" //nolint:depguard // the test damages what is stored
)

// damage makes a stored value unreadable.
func damage(t *testing.T, endpoint, key string) {
	t.Helper()
	putRaw(t, endpoint, key, "{")
}

func putRaw(t *testing.T, endpoint, key, value string) {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	if _, err := client.Put(t.Context(), key, value); err != nil {
		t.Fatal(err)
	}
}

// A server that doesn't know what is wanted must not take rules away from switches.
// It starts all the same, so that the damaged object can be deleted.
func TestAServerThatCannotReadAnObjectLeadsOnceItIsDeleted(t *testing.T) {
	endpoint := externalEtcd(t)
	const path = "/onos/kubevirtnetworking/router/r"
	t.Run("before", func(t *testing.T) {
		c := start(t, t.TempDir(), "--store-endpoints", endpoint)
		if code, body := call(t, c, http.MethodPost, "/onos/kubevirtnetworking/router", `{"name":"r","mac":"02:00:00:00:00:01"}`); code != http.StatusCreated {
			t.Fatalf("%d %s", code, body)
		}
	})
	damage(t, endpoint, "/kvnet/v1/router/r")

	c := start(t, t.TempDir(), "--store-endpoints", endpoint)
	eventually(t, "it says why it doesn't lead", func() bool {
		code, body := call(t, c, http.MethodGet, "/kvnet/v1/flows", "")
		return code == http.StatusServiceUnavailable && strings.Contains(body, `router \"r\"`)
	})
	var list struct{ Values []struct{ Path string } }
	if _, body := call(t, c, http.MethodGet, "/kvnet/v1/unreadable", ""); json.Unmarshal([]byte(body), &list) != nil || len(list.Values) != 1 || list.Values[0].Path != path {
		t.Fatalf("listed: %s", body)
	}
	if code, body := call(t, c, http.MethodDelete, path, ""); code != http.StatusNoContent {
		t.Fatalf("%d %s", code, body)
	}
	eventually(t, "it leads", func() bool {
		code, _ := call(t, c, http.MethodGet, "/kvnet/v1/flows", "")
		return code == http.StatusOK
	})
}

func TestAServerDoesNotLeadAfterARollbackPastARestriction(t *testing.T) {
	t.Parallel()
	endpoint := externalEtcd(t)
	putRaw(t, endpoint, "/kvnet/v1/router/r", `{"v":1000,"o":{"name":"r","mac":"02:00:00:00:00:01","laterRestriction":true}}`)
	c := start(t, t.TempDir(), "--store-endpoints", endpoint)
	eventually(t, "it says why it does not lead", func() bool {
		code, body := call(t, c, http.MethodGet, "/kvnet/v1/flows", "")
		return code == http.StatusServiceUnavailable && strings.Contains(body, `router \"r\" has a field of a later release`)
	})
}

// The first in line can't read what another one has read before the damage.
func TestAServerThatCannotReadAnObjectIsPassedOver(t *testing.T) {
	t.Parallel()
	endpoint := externalEtcd(t)
	servers, args := threeSharing(t, endpoint)
	a := servers[0]
	if agreed(t, servers, 3, "") == a {
		_ = a.end(syscall.SIGKILL)
		agreed(t, servers[1:], 3, "a")
		a.run(args...)
		a.ready()
	}
	a.write("net")
	for _, p := range servers {
		p.sees("net")
	}
	damage(t, endpoint, "/kvnet/v1/network/net")
	if err := a.end(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	a.run(args...)
	eventually(t, "a can't read the network", func() bool {
		_, _, body := a.get("/kvnet/v1/unreadable")
		return strings.Contains(body, "/network/net")
	})
	leader := agreed(t, servers[1:], 3, "")
	_ = leader.end(syscall.SIGKILL)
	last := without(servers[1:], leader)
	if got := agreed(t, last, 3, leader.name); got != last[0] {
		t.Errorf("%s leads", got.name)
	}
}
