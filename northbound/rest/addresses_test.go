package rest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const (
	portsPath   = networkingPath + "/port"
	pooledMAC   = "02:00:00:00:00:11"
	pooledPorts = `{"vmName":"vm%[1]d","networkId":"%[2]s","macAddress":"02:00:00:00:00:%[1]d"%[3]s}`
)

// pooled writes a network that has n addresses for ports, after the gateway's.
func (l *lab) pooled(id string, n int) {
	l.must(201, "POST", networksPath, fmt.Sprintf(`{"networkId":%[1]q,"type":"FLAT","name":%[1]q,"mtu":1500,"gatewayIp":"192.0.2.1",
		"defaultRoute":true,"cidr":"192.0.2.0/24","ipPool":{"start":"192.0.2.1","end":"192.0.2.%[2]d"}}`, id, n+1))
}

// address is the ipAddress of the port in an answer.
func (r *reply) address(t *testing.T) string {
	t.Helper()
	var p struct {
		IP string `json:"ipAddress"`
	}
	if err := json.Unmarshal(r.body, &p); err != nil {
		t.Fatalf("%s: %v", r.body, err)
	}
	return p.IP
}

func TestAPortKeepsTheAddressThatItWasGiven(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.pooled("net-1", 20)
	l.pooled("net-2", 20)
	given := l.must(201, "POST", portsPath, fmt.Sprintf(pooledPorts, 11, "net-1", `,"ipAddress":"auto"`)).address(t)
	if !strings.HasPrefix(given, "192.0.2.") || given == "192.0.2.1" {
		t.Fatalf("the port has %q", given)
	}
	for _, c := range []struct{ what, network, rest, want string }{
		{"asked again", "net-1", `,"ipAddress":"auto"`, given},
		{"written as it was read", "net-1", `,"ipAddress":"` + given + `"`, given},
		{"left out", "net-1", "", ""},
		{"another one is written", "net-1", `,"ipAddress":"192.0.2.99"`, "192.0.2.99"},
		{"that is left out, as in ONOS", "net-1", "", ""},
		{"still", "net-1", "", ""},
	} {
		if got := l.must(200, "PUT", portsPath+"/"+pooledMAC, fmt.Sprintf(pooledPorts, 11, c.network, c.rest)).address(t); got != c.want {
			t.Errorf("%s: the port has %q, want %q", c.what, got, c.want)
		}
		if got := l.must(200, "GET", portsPath+"/"+pooledMAC, "").address(t); got != c.want {
			t.Errorf("%s: the port shows %q, want %q", c.what, got, c.want)
		}
	}
	if got := l.must(200, "PUT", portsPath+"/"+pooledMAC, fmt.Sprintf(pooledPorts, 11, "net-2", `,"ipAddress":"auto"`)).address(t); got == "" {
		t.Error("no address in another network")
	}
}

func TestAFullPoolIsSaidSo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.pooled("net-1", 2)
	const auto = `,"ipAddress":"auto"`
	addresses := func() string { return string(l.must(200, "GET", networksPath+"/net-1/addresses", "").body) }
	if got := addresses(); got != `{"addresses":[],"free":2}` {
		t.Errorf("before: %s", got)
	}
	l.must(201, "POST", portsPath, fmt.Sprintf(pooledPorts, 12, "net-1", `,"ipAddress":"192.0.2.3"`))
	l.must(201, "POST", portsPath, fmt.Sprintf(pooledPorts, 13, "net-1", ""))
	l.must(201, "POST", portsPath, fmt.Sprintf(pooledPorts, 11, "net-1", auto))
	if got := addresses(); got != `{"addresses":[{"ipAddress":"192.0.2.2","macAddress":"02:00:00:00:00:11","vmName":"vm11"},`+
		`{"ipAddress":"192.0.2.3","macAddress":"02:00:00:00:00:12","vmName":"vm12"}],"free":0}` {
		t.Errorf("after: %s", got)
	}
	for _, c := range []struct {
		status        int
		network, want string
	}{
		{409, "net-1", "all addresses of its ipPool, 192.0.2.1 to 192.0.2.3, are taken"},
		{400, "nowhere", "there is no such network"},
	} {
		if r := l.must(c.status, "POST", portsPath, fmt.Sprintf(pooledPorts, 14, c.network, auto)); !strings.Contains(string(r.body), c.want) || !strings.Contains(string(r.body), "ipAddress") {
			t.Errorf("%s: %s", c.network, r.body)
		}
	}
	l.must(404, "GET", portsPath+"/02:00:00:00:00:14", "")
	l.must(404, "GET", networksPath+"/nowhere/addresses", "")
	l.must(204, "DELETE", portsPath+"/"+pooledMAC, "")
	l.must(201, "POST", portsPath, fmt.Sprintf(pooledPorts, 14, "net-1", auto))
}
