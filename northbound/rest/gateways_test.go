package rest

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

func TestAGatewayIsDrainedIfAnotherOneCanServe(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	node := func(name, kind string) string {
		return `{"nodes":[{"hostname":"` + name + `","type":"` + kind + `","managementIp":"192.0.2.1"}]}`
	}
	for name, kind := range map[string]string{"gw1": "GATEWAY", "gw2": "GATEWAY", "w1": "WORKER"} {
		l.must(http.StatusCreated, http.MethodPost, nodesPath, node(name, kind))
	}
	const gw1 = ownPath + "/gateways/gw1"
	for path, status := range map[string]int{
		gw1 + "/drain":                    http.StatusConflict, // gw2 is not COMPLETE
		gw1 + "/drain?force=perhaps":      http.StatusBadRequest,
		ownPath + "/gateways/w1/drain":    http.StatusConflict,
		ownPath + "/gateways/gw9/drain":   http.StatusNotFound,
		ownPath + "/gateways/gw9/undrain": http.StatusNotFound,
		gw1 + "/drain?force=true":         http.StatusOK,
	} {
		l.must(status, http.MethodPost, path, "")
	}
	l.must(http.StatusOK, http.MethodPost, gw1+"/undrain", "")
	l.setNodeState("gw2", model.NodeComplete)
	l.must(http.StatusOK, http.MethodPost, gw1+"/drain", "")

	var list struct{ Gateways []api.GatewayView }
	if err := json.Unmarshal(l.must(http.StatusOK, http.MethodGet, ownPath+"/gateways", "").body, &list); err != nil {
		t.Fatal(err)
	}
	if want := []api.GatewayView{{Hostname: "gw1", State: "INIT", Drained: true, Routers: []string{}}, {Hostname: "gw2", State: "COMPLETE", Routers: []string{}}}; !reflect.DeepEqual(list.Gateways, want) {
		t.Errorf("the gateways are %+v, want %+v", list.Gateways, want)
	}
	// Whoever writes the node again doesn't end it.
	l.must(http.StatusOK, http.MethodPut, nodesPath, strings.Replace(node("gw1", "GATEWAY"), "192.0.2.1", "192.0.2.2", 1))
	if body := string(l.must(http.StatusOK, http.MethodGet, nodesPath+"/gw1", "").body); !strings.Contains(body, `"drained":true`) {
		t.Errorf("the node doesn't say that it is drained: %s", body)
	}
	l.setNodeState("gw1", model.NodeComplete)
	r := l.must(http.StatusCreated, http.MethodPost, networkingPath+"/router", `{"name":"r1","mac":"fa:00:00:00:00:0a","gateway":"gw1"}`)
	if w := strings.Join(r.header.Values("Warning"), " "); !strings.Contains(w, "drained") {
		t.Errorf("no warning of a router that names the drained gateway: %q", w)
	}
}

func TestACombinedNodeIsAGateway(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(http.StatusCreated, http.MethodPost, nodesPath, nodeWith(worker1, gatewayRole))
	l.must(http.StatusCreated, http.MethodPost, nodesPath, nodeBody(worker2))
	l.setNodeState("w1", model.NodeComplete)
	l.must(http.StatusOK, http.MethodPost, ownPath+"/gateways/w1/drain?force=true", "")
	for path, want := range map[string]string{
		ownPath + "/gateways":     `"hostname":"w1"`,
		mm5Path + "/state/mer/w1": `"ACTIVE"`,
	} {
		if body := string(l.must(http.StatusOK, http.MethodGet, path, "").body); !strings.Contains(body, want) || strings.Contains(body, "w2") {
			t.Errorf("%s: %s", path, body)
		}
	}
	if v := gateways(l.db.Snapshot())[0]; !v.RunVMs || !v.Drained {
		t.Errorf("the gateway is %+v", v)
	}
	if r := l.must(http.StatusConflict, http.MethodPost, ownPath+"/gateways/w2/drain", ""); !strings.Contains(string(r.body), "enableGateway") {
		t.Errorf("a plain worker is refused with %s", r.body)
	}
}
