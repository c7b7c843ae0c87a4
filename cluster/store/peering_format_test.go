package store

import (
	"net/netip"
	"reflect"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestStoredPeeringsOpenWhole(t *testing.T) {
	o, err := decodeObject(model.KindRouter, "red", testsample.Read(t, "testdata/format-1-peerings.json"))
	if err != nil {
		t.Fatal(err)
	}
	got := o.(*model.Router).Peerings
	cidrs := []netip.Prefix{netip.MustParsePrefix("10.50.0.0/16"), netip.MustParsePrefix("fd00:50::/48")}
	if want := []model.Peering{{Router: "hub", Key: "4f9c27d1", CIDRs: cidrs}}; !reflect.DeepEqual(got, want) {
		t.Fatalf("the peerings are %v, want %v", got, want)
	}
	testsample.RequireAllFields(t, got[0], openSample[model.Router](t, "format-1-discoverable.json").Peerings[0])
}
