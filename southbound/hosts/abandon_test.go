package hosts

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestUnreachableHostsOfDeletedNodesDoNotAccumulate(t *testing.T) {
	db := state.New()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that no Keeper dials
	m := New(Config{DB: db, Controllers: oneController{}, Logger: slog.New(slog.DiscardHandler)})
	defer m.end()
	address := netip.MustParseAddr("127.0.1.0")
	for i := range 3 * maxUnreachable {
		address = address.Next()
		n := &model.Node{Hostname: fmt.Sprint("w", i), Type: model.NodeWorker, ManagementIP: address}
		for _, nodes := range [][]model.Object{{n}, nil} {
			if err := db.Replace(db.Snapshot().Revision()+1, nodes); err != nil {
				t.Fatal(err)
			}
			m.nodeChanged(db.Snapshot(), n.Hostname)
			m.work(ctx, db.Snapshot())
		}
	}
	if len(m.hosts) != maxUnreachable || len(m.reports.keepers) != maxUnreachable || m.hosts[address] == nil {
		t.Errorf("%d hosts and %d keepers are left, want the newest %d", len(m.hosts), len(m.reports.keepers), maxUnreachable)
	}
}
