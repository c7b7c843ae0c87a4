package rest

import (
	"fmt"
	"net/netip"
	"runtime"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
)

// Allocated bytes stand for the cost, because they do not depend on the machine's load. A scan of the
// network for each port multiplies them. The test is not parallel, so that only it allocates.
func TestAnAutomaticAddressCostsTheSameBesideManyPorts(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores 10,000 ports")
	}
	l := newLab(t)
	l.must(201, "POST", networksPath, `{"networkId":"n","name":"n","type":"FLAT","mtu":1500,"cidr":"10.0.0.0/16","gatewayIp":"10.0.0.1",`+
		`"defaultRoute":true,"ipPool":{"start":"10.0.0.2","end":"10.0.255.254"}}`)
	cost := func(round int) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range 100 {
			l.must(201, "POST", networkingPath+"/port", fmt.Sprintf(`{"vmName":"vm","networkId":"n","macAddress":"06:00:00:00:%02x:%02x","ipAddress":"auto"}`, round, i))
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	first := cost(0)

	var batches [][]store.Write
	for i := range 10_000 {
		if i%20 == 0 {
			batches = append(batches, nil)
		}
		ip := netip.AddrFrom4([4]byte{10, 0, byte(i / 40), byte(i%40*6 + 3)}) // spread over the pool, as allocation does
		if l.db.Snapshot().PortByAddress("n", ip) == nil {
			port := &model.Port{VMName: "other", NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, byte(i >> 8), byte(i)}, IP: ip}
			batches[len(batches)-1] = append(batches[len(batches)-1], store.Write{New: port})
		}
	}
	put := func(writes []store.Write) {
		revision, err := l.store.Put(t.Context(), writes)
		if err == nil {
			err = l.db.WaitRevision(t.Context(), revision)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, writes := range batches {
		put(writes)
	}
	if later := cost(1); float64(later) > 2.5*float64(first) {
		t.Errorf("100 ports allocate %d bytes at first, and %d beside 10,000 others", first, later)
	} else {
		t.Logf("the cost grows %.2f times", float64(later)/float64(first))
	}

	for _, writes := range batches { // faster than the next test's deletes, one by one
		for i, w := range writes {
			writes[i] = store.Write{Old: l.db.Snapshot().Get(model.KindPort, w.New.Key())}
		}
		put(writes)
	}
}
