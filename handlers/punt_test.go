package handlers_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
)

// Programs written against v0.3.0 read the address from the frame alone.
func TestParsePuntReturnsTheAddress(t *testing.T) {
	ip := netip.MustParseAddr("10.0.0.7")
	want := handlers.PuntAddress(model.MAC{2, 0, 0, 0, 0, 1}, handlers.PuntErrorInbound, ip)
	got, ok := handlers.ParsePunt([]byte{6, 5, 10, 0, 0, 7, 2, 0, 0, 0, 0, 1})
	if !ok || got != want || got.Address() != ip {
		t.Errorf("got %+v, %t; want %+v with the address %s", got, ok, want, ip)
	}
}
