package vswitch

import (
	"context"
	"encoding/json"
	"net/netip"
	"os"
	"testing"
	"time"

	"kvnet/internal/pause"
	"kvnet/internal/test/testsample"
	"kvnet/model"
	"kvnet/southbound/externalids"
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
		text, err := os.ReadFile("../externalids/testdata/" + name)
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
			IP: netip.MustParseAddr("10.10.0.5"), IP6: netip.MustParseAddr("fd00:10::a0a:5"), OmittedRoutes: "10.244.0.0/16 fd00:20::/64",
		},
	} {
		ids := map[string]string{"kvnet-ip-request": "true", "kvnet-omitted-routes": want.OmittedRoutes}
		if response != "" {
			ids["kvnet-ip"] = response
		}
		s, err := ovsdb.DialUnix(t.Context(), testsample.ServeDatabase(t, "../../agent/localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup"))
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

// A released plugin would take any value of kvnet-mac for its MAC, or ignore it if it has one of its own.
func TestARefusalOfFormat1ComesInsteadOfTheMAC(t *testing.T) {
	var want map[string]string
	if err := json.Unmarshal(testsample.Read(t, "../externalids/testdata/format-1-mac-refusal.json"), &want); err != nil {
		t.Fatal(err)
	}
	const intf = "kvdf61f2f8d2f0b"
	s := openSample(t, "../../agent/localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup")
	s.transact(ovsdb.Mutate(tableInterface, []ovsdb.Mutation{{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of("kvnet-mac")}}))
	for _, step := range []struct {
		name, reason   string
		known, pending bool
		stored         string
	}{
		{name: "undecided", pending: true},
		{name: "refused", reason: want["kvnet-mac-refusal"], known: true, stored: want["kvnet-mac-refusal"]},
		{name: "a later leader", known: true, stored: want["kvnet-mac-refusal"]},
	} {
		k := New(Config{
			MACOf:     func(Interface) (model.MAC, bool) { return model.MAC{2, 0, 0, 0, 0, 1}, true },
			RefusalOf: func(Interface) (string, bool) { return step.reason, step.known },
		})
		k.host.Interfaces = s.view().list()
		pending, err := k.respondToPlugins(t.Context(), s.session, s.replica.Tables())
		if err != nil {
			t.Fatal(err)
		}
		row := s.view().interfaces[intf]
		stored, _ := row.Key("external_ids", "kvnet-mac-refusal")
		if hasMAC := row.HasExternalID("kvnet-mac"); hasMAC || pending != step.pending || stored != step.stored {
			t.Errorf("%s: pending is %t, the refusal is %q, and there is a MAC: %t", step.name, pending, stored, hasMAC)
		}
	}
}

func TestAWaitingPluginGetsItsResponseWithoutATimer(t *testing.T) {
	s := openSample(t, "../../agent/localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup")
	s.transact(ovsdb.Mutate(tableInterface, []ovsdb.Mutation{{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of("kvnet-mac")}}))
	// Each question is followed by progress. By the timer alone, so many would outlast the context.
	questions := int(time.Minute / responseRetry)
	var progress pause.Broadcast
	k := New(Config{Progress: &progress, MACOf: func(Interface) (model.MAC, bool) {
		progress.Fire()
		questions--
		return model.MAC{2, 0, 0, 0, 0, 1}, questions <= 0
	}})
	k.host.Interfaces = s.view().list()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for !s.view().interfaces["kvdf61f2f8d2f0b"].HasExternalID("kvnet-mac") {
		if err := k.await(ctx, s.session, s.replica, 0); err != nil {
			t.Fatal(err)
		}
	}
}
