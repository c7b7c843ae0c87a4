package rest

import (
	"strings"
	"testing"
)

func TestARepeatedPUTKeepsWhatWasAllocatedWhileItsNetworkContainsIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	networks := func(method, inner, outer string) {
		for id, fields := range map[string]string{"in": subnet("in", inner, `"type":"VXLAN"`), "out": subnet("out", outer, `"type":"FLAT"`)} {
			status, path := 201, networksPath
			if method == "PUT" {
				status, path = 200, networksPath+"/"+id
			}
			l.must(status, method, path+"?allocate=true", body(fields))
		}
	}
	objects := [][2]string{
		{"/router/r", `"name":"r","internal":["in"],"external":{"network":"out"}`},
		{portA, `"vmName":"a","networkId":"in","macAddress":"02:00:00:00:00:01","ipAddress":"auto"`},
		{"/loadbalancer/l", `"name":"l","networkId":"in"`},
		{"/floating-ip/f", `"id":"f","routerName":"r","networkName":"out"`},
	}
	putAll := func() (shown string) {
		for _, o := range objects {
			l.must(200, "PUT", networkingPath+o[0]+"?allocate=true", body(o[1]))
			shown += string(l.must(200, "GET", networkingPath+o[0], "").body)
		}
		return shown
	}
	networks("POST", "10.30.0", "192.0.2")
	for _, o := range objects {
		l.must(201, "POST", collectionOf(o[0])+"?allocate=true", body(o[1]))
	}
	created := l.db.Snapshot()
	networks("PUT", "10.30.0", "192.0.2")
	if shown := putAll(); l.db.Snapshot().Revision() != created.Revision() {
		t.Errorf("the same bodies have changed something: %s", shown)
	}

	networks("PUT", "10.40.0", "198.51.100")
	if shown := putAll(); strings.Count(shown, `"10.40.0.`) != 2 || strings.Count(shown, `"198.51.100.`) != 2 {
		t.Errorf("after renumbering: %s", shown)
	}
	if db := l.db.Snapshot(); db.Router("r").MAC != created.Router("r").MAC || db.Network("in").SegmentID != created.Network("in").SegmentID {
		t.Errorf("the MAC or the segment id has changed: %+v, %+v", db.Router("r"), db.Network("in"))
	}
}
