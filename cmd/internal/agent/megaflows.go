package agent

import (
	"context"

	"kvnet/cmd/internal/host/conntrack"
	"kvnet/cmd/internal/host/preflight"
	"kvnet/internal/ovsbugs"
	"kvnet/southbound/ovsdb"
)

// megaflows cures the stalls of ovsbugs.StaleMegaflows.
type megaflows struct {
	affected bool
	// modified is the number of modified megaflows at the last purge.
	modified uint64
}

func (m *megaflows) inspect(s *preflight.Switch) {
	m.affected = false
	for bridge := range s.Tables.All(tableBridge) {
		m.affected = m.affected || ovsbugs.StaleMegaflows(s.Version, ovsdb.Atom[string](bridge, "datapath_type"))
	}
}

// purge empties the cache if a megaflow was modified since the last time. The userspace datapath refills it without losing packets.
func (m *megaflows) purge(ctx context.Context, sw conntrack.Switch) error {
	if !m.affected {
		return nil
	}
	modified, err := sw.Counter(ctx, "dpif_flow_put") // that datapath adds flows by another path
	if err != nil || modified == m.modified {
		return err
	}
	if err := sw.PurgeMegaflows(ctx); err != nil {
		return err
	}
	m.modified = modified
	return nil
}
