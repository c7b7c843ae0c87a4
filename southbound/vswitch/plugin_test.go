package vswitch

import (
	"net/netip"
	"os"
	"testing"

	"kvnet/internal/externalids"
	"kvnet/internal/testsample"
	"kvnet/model"
	"kvnet/southbound/ovsdb"
)

func TestTheLeaderReadsTheAddressesOfPodsInFormat1(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var samples []externalids.IPConfig
	sample := func(name string) string {
		text, err := os.ReadFile("../../internal/externalids/testdata/" + name)
		check(err)
		c, err := externalids.ParseIPConfig(string(text))
		check(err)
		samples = append(samples, c)
		return string(text)
	}
	for response, want := range map[string]model.IPRequest{
		"":                                 {State: model.IPPending},
		"{}":                               {State: model.IPIgnored},
		"[":                                {State: model.IPRefused},
		sample("format-1-ip-refusal.json"): {State: model.IPRefused},
		sample("format-1-ip-plain.json"):   {State: model.IPGranted, NetworkID: "blue/lab", MAC: model.MAC{2, 0, 0, 0, 0, 6}},
		sample("format-1-ip.json"): {
			State: model.IPGranted, NetworkID: "blue/app", MAC: model.MAC{2, 0, 0, 0, 0, 5},
			IP: netip.MustParseAddr("10.10.0.5"), IP6: netip.MustParseAddr("fd00:10::a0a:5"),
		},
	} {
		ids := map[string]string{"kvnet-ip-request": "true"}
		if response != "" {
			ids["kvnet-ip"] = response
		}
		s, err := ovsdb.DialUnix(t.Context(), testsample.ServeDatabase(t, "../../cmd/internal/localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup"))
		check(err)
		_, err = s.Transact(t.Context(), ovsdb.Mutate(tableInterface, []ovsdb.Mutation{insertIDs(ids)}))
		check(err)
		replica, err := s.Monitor(t.Context(), columns)
		check(err)
		if got := newView(replica.Tables()).list()[0].IPRequest; got != want {
			t.Errorf("%q is read as %+v, want %+v", response, got, want)
		}
		s.Close()
	}
	testsample.RequireAllFields(t, samples...)
}
