package server

import (
	"net/netip"
	"testing"
)

func TestAStoredLocationOpensWhole(t *testing.T) {
	got, err := readLocation("testdata")
	if want := (location{1, "192.0.2.1:6653", netip.MustParseAddr("192.0.2.1")}); got != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
