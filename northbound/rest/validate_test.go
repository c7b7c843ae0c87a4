package rest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"kvnet/northbound/api"
)

func TestAddressesAndKeysThatAreNoneAreRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const kn = "/onos/kubevirtnetworking"
	router := func(mac, ext, peer string) string {
		return fmt.Sprintf(`{"name":"z","mac":"%s","external":{"ip":"%s","network":"x"},"peerRouter":{"ip":"172.16.0.1","mac":"%s"}}`, mac, ext, peer)
	}
	const good = "FA:00:00:00:00:0A"
	cases := []struct{ law, path, body, want string }{
		{"no router has the broadcast MAC", "/router", router("FF:FF:FF:FF:FF:FF", "172.16.0.9", good), "the broadcast address"},
		{"no peer has the broadcast MAC", "/router", router(good, "172.16.0.9", "ff:ff:ff:ff:ff:ff"), "the broadcast address"},
		{"no router has the zero MAC", "/router", router("00:00:00:00:00:00", "172.16.0.9", good), "the zero MAC address"},
		{"no peer has the zero MAC", "/router", router(good, "172.16.0.9", "00:00:00:00:00:00"), "the zero MAC address"},
		{"no VM has the zero MAC", "/port", `{"vmName":"v","networkId":"n","macAddress":"00:00:00:00:00:00"}`, "the zero MAC address"},
		{"no VM has the MAC of a group", "/port", `{"vmName":"v","networkId":"n","macAddress":"01:00:5E:00:00:01"}`, "is a multicast address, which no interface has"},
		{"no router has the unspecified address", "/router", router(good, "0.0.0.0", good), "the unspecified address"},
		{"no router has a group's address", "/router", router(good, "224.0.0.1", good), "a multicast address"},
		{"no router has the broadcast address", "/router", router(good, "255.255.255.255", good), "the broadcast address"},
		{"no VM has the unspecified address", "/port", `{"vmName":"v","networkId":"n","macAddress":"` + good + `","ipAddress":"0.0.0.0"}`, "the unspecified address"},
		{"no balancer has the unspecified address", "/loadbalancer", `{"name":"l","vip":"0.0.0.0","networkId":"n"}`, "the unspecified address"},
		{"a key has an end", "/router", `{"name":"` + strings.Repeat("x", api.MaxKey+1) + `","mac":"` + good + `"}`, "name has 4097 bytes, but the limit is 4096"},
	}
	for _, c := range cases {
		t.Run(c.law, func(t *testing.T) {
			if r := l.call(http.MethodPost, kn+c.path, c.body); r.status != http.StatusBadRequest || !strings.Contains(string(r.body), c.want) {
				t.Errorf("%d %s, want 400 with %q", r.status, r.body, c.want)
			}
		})
	}
	if r := l.must(http.StatusOK, http.MethodGet, kn+"/router", ""); string(r.body) != `{"routers":[]}` {
		t.Errorf("something was stored: %s", r.body)
	}
	l.must(http.StatusCreated, http.MethodPost, kn+"/router", `{"name":"`+strings.Repeat("x", api.MaxKey)+`","mac":"`+good+`"}`)
	l.must(http.StatusNoContent, http.MethodDelete, kn+"/router/"+strings.Repeat("x", api.MaxKey), "")
}

// ONOS takes the MAC of a group for a router and its peer, and its clients send some.
func TestMACsOfGroupsAreStoredWithAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const path = networkingPath + "/router"
	group, good := "11:22:33:44:55:66", "02:00:00:00:00:01"
	for i, c := range []struct{ mac, peer, warns string }{
		{good, good, ""}, {group, good, "mac " + group}, {good, group, "peerRouter.mac " + group},
	} {
		name := fmt.Sprint("r", i)
		body := fmt.Sprintf(`{"name":%q,"mac":%q,"peerRouter":{"ip":"172.16.0.1","mac":%q}}`, name, c.mac, c.peer)
		for _, r := range []*reply{l.must(201, "POST", path, body), l.must(200, "PUT", path+"/"+name, body)} {
			aboutOthers := func(w string) bool { return !strings.Contains(w, "mac ") }
			w := strings.Join(slices.DeleteFunc(r.header.Values("Warning"), aboutOthers), "; ")
			if (w != "") != (c.warns != "") || !strings.Contains(w, c.warns) {
				t.Errorf("%s: Warning %q, want %q", body, w, c.warns)
			}
		}
	}
	// Without a MAC the present one stays, but for that of a group.
	l.must(200, "PUT", path+"/r2", fmt.Sprintf(`{"name":"r2","mac":%q,"peerRouter":{"ip":"172.16.0.1"}}`, good))
	if r := l.must(200, "GET", path+"/r2", ""); strings.Contains(string(r.body), group) {
		t.Errorf("the MAC of a group is still there: %s", r.body)
	}
}
