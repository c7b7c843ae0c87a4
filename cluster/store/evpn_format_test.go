package store

import (
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestStoredEVPNSettingsOpenWhole(t *testing.T) {
	r := openSample[model.Router](t, "format-26-router.json")
	testsample.RequireAllFields(t, *r.EVPN)
	if versionOf(&r) <= OldestRulesVersion {
		t.Error("v0.11.0 would send the packets for a VRF out by SNAT")
	}
	if n := openSample[model.Network](t, "format-1-stretched-network.json"); n.EVPN.VNI != 10100 || versionOf(&n) != schemaVersion {
		t.Errorf("the network opens as %+v, at version %d", n, versionOf(&n))
	}
}

func TestStoredEVPNRoutesOpenWholeUnderTheirKeys(t *testing.T) {
	routes := openSample[[]model.EVPNRoute](t, "format-1-evpn-routes.json")
	var keys []string
	for i := range routes {
		routes[i].Meta = model.Meta{Created: 1, Modified: 1}
		keys = append(keys, routes[i].Key())
	}
	testsample.RequireAllFields(t, routes[0], routes[1], routes[2])
	if want := []string{"10100 52:54:00:12:34:56", "10100 10.1.0.1", "15000 10.77.0.0/24"}; !slices.Equal(keys, want) {
		t.Errorf("the keys are %q, want %q", keys, want)
	}
}
