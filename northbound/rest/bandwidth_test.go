package rest

import (
	"strings"
	"testing"
)

// limitedObject is an object of a kind that has the field bandwidth.
type limitedObject struct{ collection, key, body string }

var limitedObjects = []limitedObject{
	{networksPath, "in", networkWithPrefix("in", "10.0.0")},
	{networkingPath + "/port", "02:00:00:00:00:01", `{"vmName":"vm","networkId":"in","macAddress":"02:00:00:00:00:01"}`},
	{routersPath, "r", routerBody("r", "")},
}

func (o limitedObject) path() string { return o.collection + "/" + o.key }

func (o limitedObject) with(bandwidth string) string {
	return strings.TrimSuffix(o.body, "}") + `,"bandwidth":` + bandwidth + "}"
}

func TestBandwidthIsReadBackAndABadOneChangesNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const stored = `{"ingressKbps":1000000000,"egressKbps":0}`
	for _, o := range limitedObjects {
		l.must(201, "POST", o.collection, o.with(stored))
		for bad, want := range map[string]string{
			`{"ingressKbps":-1}`:         "bandwidth.ingressKbps -1 is not a rate from 1 to 1000000000 kbit/s",
			`{"egressKbps":1000000001}`:  "bandwidth.egressKbps 1000000001 is not a rate",
			`{"egressKbps":99999999999}`: "bandwidth.egressKbps",
			`{"ingressKbps":"10M"}`:      "bandwidth.ingressKbps is a string, a whole number is needed",
			`{"ingressKbps":0.5}`:        "a whole number is needed",
			`1000`:                       "bandwidth",
		} {
			if r := l.call("PUT", o.path(), o.with(bad)); r.status != 400 || !strings.Contains(string(r.body), want) {
				t.Errorf("%s with %s: %d %s, want 400 with %q", o.path(), bad, r.status, r.body, want)
			}
		}
		if got := string(l.must(200, "GET", o.path(), "").body); !strings.Contains(got, `"bandwidth":`+stored) {
			t.Errorf("%s is %s", o.path(), got)
		}
		l.must(200, "PUT", o.path(), o.body)
		if got := string(l.must(200, "GET", o.path(), "").body); strings.Contains(got, "bandwidth") {
			t.Errorf("after a PUT without the field, %s is %s", o.path(), got)
		}
	}
}
