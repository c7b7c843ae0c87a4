package vswitch

import (
	"encoding/json"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

const externalIDSamples = "../externalids/testdata/"

func readExternalIDs(t *testing.T, name string) (ids map[string]string) {
	t.Helper()
	if err := json.Unmarshal(testsample.Read(t, externalIDSamples+name), &ids); err != nil {
		t.Fatal(err)
	}
	return ids
}

func TestTheLeaderReadsTheRoutesThatAReleasedPluginOmitted(t *testing.T) {
	ids := readExternalIDs(t, "format-1-omitted-routes.json")
	ids[externalids.IPResponse] = string(testsample.Read(t, externalIDSamples+"format-1-ip.json"))
	s := openSample(t, "../../agent/localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup")
	s.transact(ovsdb.Mutate(tableInterface, []ovsdb.Mutation{insertIDs(ids)}))

	if got, want := s.view().list()[0].IPRequest.OmittedRoutes, "10.244.0.0/24 fd00:20::/64"; got != want {
		t.Errorf("the omitted routes are %q, want %q", got, want)
	}
}

func TestOnlyAChecksumWithTheReleasedMarkIsRemovedFromATunnelOverIPv4(t *testing.T) {
	s := openSample(t, sampleV080)
	keepsChecksum := func(change ovsdb.Mutation) bool {
		s.transact(ovsdb.Mutate(tableInterface, []ovsdb.Mutation{change}))
		s.settle(bridgesOfV080(t))
		_, ok := s.view().interfaces["vxlan"].Key("options", "csum")
		return ok
	}
	if !keepsChecksum(ovsdb.Mutation{Column: "options", Mutator: "insert", Value: ovsdb.StringMap(map[string]string{"csum": "true"})}) {
		t.Error("the administrator's checksum is gone")
	}
	if keepsChecksum(insertIDs(readExternalIDs(t, "format-1-tunnel-ipv6.json"))) {
		t.Error("the checksum that kvnet has set for IPv6 stays")
	}
}
