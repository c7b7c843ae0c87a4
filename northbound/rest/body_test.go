package rest

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

func TestAWarningNamesWhatIsIgnoredOrCannotWork(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, networkBody("n"))
	network := func(id, from, to string) string { return strings.Replace(networkBody(id), from, to, 1) }
	const rule = `"rules":[{"id":"r","securityGroupId":"g","direction":"ingress",`
	for _, c := range []struct{ path, body, want string }{
		{"/router", `{"name":"a","mac":"02:00:00:00:01:01","enableSNAT":true}`, "enableSNAT is not a field and is ignored; did you mean enableSnat?"},
		{"/router", `{"name":"b","mac":"02:00:00:00:01:02"}{"name":"c"}`, "12 bytes after the first JSON object are ignored"},
		{"/router", `{"name":"d","mac":"02:00:00:00:01:03","internal":["bleu"]}`, "internal: there is no network bleu yet"},
		{"/router", `{"name":"e","mac":"02:00:00:00:01:04","external":{"ip":"10.9.0.2","network":"out"}}`, "external.network: there is no network out yet"},
		{"/router", `{"name":"f","mac":"02:00:00:00:01:05","external":{"ip":"10.0.0.0","network":"n"}}`, "external.ip 10.0.0.0 is the network address of 10.0.0.0/24"},
		{"/router", `{"name":"g","mac":"02:00:00:00:01:06","peerRouter":{"mac":"02:00:00:00:01:07"}}`, "peerRouter.mac 02:00:00:00:01:07 is ignored"},
		{"/router", `{"name":"h","mac":"02:00:00:00:01:08","enableSnat":true,"enableSnat":false}`, "enableSnat is given twice"},
		{"/network", network("a", `{`, `{"dnss":["10.0.0.9"],"dchp":false,`), `did you mean dnses?" 199 kvnet "dchp is not a field`},
		{"/network", network("b", `"start"`, `"size":1,"start"`), "ipPool.size is not a field"},
		{"/network", network("c", `{`, `{"segmentId":1000,`), "segmentId 1000 is ignored"},
		{"/network", network("d", `1500`, `1.450`), "mtu 1.450 is read as 1"},
		{"/network", network("e", `1500`, `15`), "mtu 15 cannot work"},
		{"/network", network("f", `10.0.0.2"`, `10.0.0.99"`), "ipPool.start 10.0.0.99 is after ipPool.end 10.0.0.9"},
		{"/network", network("g", `10.0.0.1"`, `10.0.0.255"`), "gatewayIp 10.0.0.255 is the broadcast address"},
		{"/network", network("h", `{`, `{"hostRoutes":[{"destination":"10.1.2.3/8"}],`), "hostRoutes[0].destination 10.1.2.3/8 has host bits"},
		{"/network", network("i", `"name":"i"`, `"name":1.10`), `name 1.10 is read as \"1.1\"`},
		{"/port", `{"vmName":"a","networkId":"n","macAddress":"02:00:00:00:00:01","ipAddress":"10.0.0.255"}`, "ipAddress 10.0.0.255 is the broadcast address of 10.0.0.0/24"},
		{"/security-group", `{"id":"g","name":"g",` + rule + `"remoteIpPrefix":"10.1.2.3/0"}]}`, "rules[0].remoteIpPrefix 10.1.2.3/0 has host bits and is read as 0.0.0.0/0"},
		{"/security-group", `{"id":"e","name":"e",` + rule + `"remoteGroupId":""}]}`, "rules[0].remoteGroupId is empty, and the rule names no other peer"},
		{"/security-group", `{"id":"h","name":"h",` + rule + `"description":"ssh"}]}`, "rules[0].description is not a field"},
		{"/loadbalancer", `{"name":"a","networkId":"n","vip":"10.0.0.8","sessionAffinity":true}`, "sessionAffinity true is read as 1"},
		{"/loadbalancer", `{"name":"b","networkId":"m","vip":"10.0.0.7"}`, "networkId: there is no network m yet"},
		{"/loadbalancer", `{"name":"c","networkId":"n","vip":"10.0.0.6","sourceRanges":["10.1.2.3/0"]}`, "sourceRanges[0] 10.1.2.3/0 has host bits"},
		{"/loadbalancer", `{"name":"d","networkId":"n","vip":"10.0.0.5","rules":[{"protocol":"ICMP","portRangeMin":8}]}`, "rules[0].portRangeMin and portRangeMax are ignored"},
		{"/floating-ip", `{"id":"a","routerName":"egde","networkName":"n","floatingIp":"10.0.0.4"}`, "routerName: there is no router egde yet"},
	} {
		if got := strings.Join(l.must(201, "POST", networkingPath+c.path, c.body).header.Values("Warning"), " "); !strings.Contains(got, c.want) {
			t.Errorf("%s\nwarns %s\nwant %s", c.body, got, c.want)
		}
	}
	node := `{"nodes":[{"hostname":"w","type":"WORKER","managementIp":"127.0.0.1","dataIP":"127.0.0.1","state":"COMPLETE","x":null}]}`
	if got := l.must(201, "POST", nodesPath, node).header.Values("Warning"); len(got) != 1 || !strings.Contains(got[0], "nodes[0].dataIP is not a field") {
		t.Errorf("node: %q", got)
	}
	many := network("z", `{`, `{`+strings.Repeat(`"x":1,`, 5000))
	if got := l.must(201, "POST", networksPath, many).header.Values("Warning"); len(got) > 30 || !strings.Contains(fmt.Sprint(got), "4984 more") {
		t.Errorf("many unknown fields: %.500q", fmt.Sprint(got))
	}
}

func TestAWarningSaysThatAPortTakesTheMACOfAnotherVM(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const path, body = networkingPath + "/port", `{"vmName":%q,"networkId":"n","macAddress":"02:00:00:00:00:01"}`
	l.must(201, "POST", path, fmt.Sprintf(body, "db"))
	for _, takesOver := range []bool{true, false} {
		got := l.must(200, "PUT", path+"/02:00:00:00:00:01", fmt.Sprintf(body, "web")).header.Get("Warning")
		if strings.Contains(got, `belongs to VM`) != takesOver {
			t.Errorf("takes over: %t, warns %s", takesOver, got)
		}
	}
}

func TestValuesAreAllocatedOnlyOnRequestAndNeverTwice(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, networkBody("out")) // its pool has 8 addresses
	const router = `{"name":"r%d","external":{"network":"out"}}`
	l.must(400, "POST", routersPath, fmt.Sprintf(router, 0))
	l.must(400, "POST", routersPath+"?allocate=maybe", fmt.Sprintf(router, 0))
	l.must(400, "POST", routersPath+"?allocate=true", `{"name":"lost","external":{"network":"none"}}`)
	var writers sync.WaitGroup
	for i := range 8 {
		writers.Go(func() { l.call("POST", routersPath+"?allocate=true", fmt.Sprintf(router, i)) })
	}
	writers.Wait()
	values := map[string]bool{}
	for r := range l.db.Snapshot().Routers() {
		values[r.MAC.String()], values[r.SNATIP().String()] = true, true
	}
	if len(values) != 16 {
		t.Errorf("8 routers have the MACs and addresses %v", values)
	}
	l.must(409, "POST", routersPath+"?allocate=true", fmt.Sprintf(router, 8))
	l.must(201, "POST", routersPath+"?allocate=true", `{"name":"given","external":{"ip":"10.0.0.200","network":"out"}}`)

	tunnel := strings.Replace(networkBody("out"), "FLAT", "VXLAN", 1)
	l.must(400, "PUT", networksPath+"/out?allocate=true", strings.Replace(tunnel, "VXLAN", "VLAN", 1))
	l.must(200, "PUT", networksPath+"/out?allocate=true", tunnel)
	if _, ok := l.db.Snapshot().Network("out").Segment(); !ok {
		t.Error("the network has no segment id")
	}
}

func TestBindingsShowTheNodeOfEachPort(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, networkBody("n"))
	l.must(201, "POST", nodesPath, `{"nodes":[{"hostname":"w","type":"WORKER","managementIp":"127.0.0.1"}]}`)
	l.must(201, "POST", networkingPath+"/port", fmt.Sprintf(`{"vmName":"a","networkId":"n","macAddress":"02:00:00:00:00:01","deviceId":%q}`, model.BridgeDeviceID("br-int-w")))
	var got struct{ Bindings []api.PortBinding }
	err := json.Unmarshal(l.must(200, "GET", ownPath+"/bindings", "").body, &got)
	if want := (api.PortBinding{MAC: "02:00:00:00:00:01", Node: "w", State: api.PortUnbound}); err != nil || len(got.Bindings) != 1 || got.Bindings[0] != want {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestInvalidJSONIsRefusedWithItsPosition(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for body, want := range map[string]string{
		"x": "line 1, column 1", `{"a":1,}`: "line 1, column 8", "\n{\"a\": 1,\n \"é\" 2}": "line 3, column 6",
	} {
		if got := l.must(400, "POST", networksPath, body).body; !strings.Contains(string(got), want) {
			t.Errorf("%q: got %s, want %s", body, got, want)
		}
	}
}
