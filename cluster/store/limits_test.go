package store

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model"
)

func TestAnObjectAboveALimitIsRestoredAndUpdatedButDoesNotGrow(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	port := &model.Port{VMName: "vm", NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, 1}, IP: netip.MustParseAddr("10.0.0.2")}
	for i := range 10 * model.MaxAllowedAddresses {
		port.AllowedAddresses = append(port.AllowedAddresses, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 32))
	}
	wantRefusal := func(_ int64, err error) {
		t.Helper()
		if limit, ok := errors.AsType[*model.LimitError](err); !ok || limit.Field != "allowedAddresses" {
			t.Fatalf("got %v, want a refusal of allowedAddresses", err)
		}
	}
	wantRefusal(f.Create(ctx(t), port))
	wantRefusal(f.PutUnder(ctx(t), takeTerm(f, "a", "1"), []Write{{New: port}}, Allocation{}))

	// An earlier release had no limit.
	key, _ := objectKey(port.Kind(), port.Key())
	value, err := encodeValue(port)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.client.Put(ctx(t), key, string(value)); err != nil {
		t.Fatal(err)
	}
	var backup bytes.Buffer
	if _, err := f.Backup(ctx(t), &backup); err != nil {
		t.Fatal(err)
	}
	c := config(t)
	if _, err := Restore(ctx(t), &backup, RestoreConfig{Dir: c.Dir, Logger: testLog(t)}); err != nil {
		t.Fatal(err)
	}
	g := open(t, c)
	update := func(change func(*model.Port)) (int64, error) {
		return g.Update(ctx(t), port.Kind(), port.Key(), func(o model.Object) (model.Object, error) {
			change(o.(*model.Port))
			return o, nil
		})
	}
	stored := g.at(update(func(*model.Port) {})).Port(port.MAC)
	moved := *stored
	moved.DeviceID = "of:0000000000000002"
	stored = g.at(g.PutUnder(ctx(t), takeTerm(g, "b", "1"), []Write{{Old: stored, New: &moved}}, Allocation{})).Port(port.MAC)
	if stored.DeviceID != moved.DeviceID || !slices.Equal(stored.AllowedAddresses, port.AllowedAddresses) {
		t.Fatalf("after a migration the port is on %s with %d addresses", stored.DeviceID, len(stored.AllowedAddresses))
	}
	renamed := *stored
	renamed.MAC[5], renamed.Origin = 2, model.Origin{Kind: "VirtualMachine", Name: "vm"}
	g.at(g.Put(ctx(t), []Write{{Old: stored}, {New: &renamed}}))
	port = &renamed
	wantRefusal(update(func(p *model.Port) {
		p.AllowedAddresses = append(p.AllowedAddresses, netip.MustParsePrefix("10.2.0.0/24"))
	}))
	g.at(update(func(p *model.Port) { p.AllowedAddresses = p.AllowedAddresses[1:] }))
	claims, err := g.client.Get(ctx(t), networkRefs("n"), clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || claims.Count > 1+model.MaxAllowedAddresses {
		t.Errorf("the port's claims are not bounded: %v, %v", claims, err)
	}
}
