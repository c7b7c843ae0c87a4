package rollback

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvnet/agent/host/ovs"
	"kvnet/southbound/openflow/flowsave"
	"kvnet/southbound/ovsdb"
)

// timeout bounds a save or a restore.
const timeout = 2 * time.Minute

// bridgeTimeout bounds the exchange with one bridge.
const bridgeTimeout = 30 * time.Second

// Tables of the database.
const (
	tableRoot       = "Open_vSwitch"
	tableBridge     = "Bridge"
	tablePort       = "Port"
	tableInterface  = "Interface"
	tableController = "Controller"
)

// host is the local Open vSwitch.
type host struct {
	runDir  string
	session *ovsdb.Session
	replica *ovsdb.Replica
}

// open connects to the database. The caller closes the session.
func open(ctx context.Context, runDir string) (h *host, err error) {
	h = &host{runDir: runDir}
	if h.session, err = ovsdb.Dial(ctx, h.socket("db.sock"), ovsdb.Config{}); err != nil {
		return nil, fmt.Errorf("%w; run this as root on the host, and check --ovs-run-dir", err)
	}
	h.replica, err = h.session.Monitor(ctx, map[string][]string{
		tableRoot:       {"next_cfg", "cur_cfg"},
		tableBridge:     {"name", "datapath_id", "fail_mode", "protocols", "controller", "ports"},
		tablePort:       {"interfaces"},
		tableInterface:  {"name", "type", "ofport"},
		tableController: {"target", "is_connected", "connection_mode", "max_backoff", "inactivity_probe"},
	})
	if err == nil && h.root() == nil {
		err = errors.New("the database of Open vSwitch is not initialized")
	}
	if err != nil {
		h.session.Close()
		return nil, err
	}
	return h, nil
}

func (h *host) socket(name string) ovsdb.Remote {
	return ovsdb.Remote{Method: "unix", Address: filepath.Join(h.runDir, name)}
}

func (h *host) root() *ovsdb.Record {
	for r := range h.replica.Tables().All(tableRoot) {
		return r
	}
	return nil
}

func name(r *ovsdb.Record) string { return ovsdb.Atom[string](r, "name") }

// bridges returns the bridges in the order of their names.
func (h *host) bridges() []*ovsdb.Record {
	return slices.SortedFunc(h.replica.Tables().All(tableBridge), func(a, b *ovsdb.Record) int { return strings.Compare(name(a), name(b)) })
}

// bridge returns nil if there is none of that name.
func (h *host) bridge(want string) *ovsdb.Record {
	for r := range h.replica.Tables().All(tableBridge) {
		if name(r) == want {
			return r
		}
	}
	return nil
}

// rows returns the rows that a column refers to.
func (h *host) rows(r *ovsdb.Record, column, table string) (out []*ovsdb.Record) {
	for _, id := range ovsdb.Atoms[ovsdb.UUID](r, column) {
		if x := h.replica.Tables().Get(table, id); x != nil {
			out = append(out, x)
		}
	}
	return out
}

// virtualPorts returns the numbers of a bridge's working patch and tunnel ports.
func (h *host) virtualPorts(bridge *ovsdb.Record) map[string]int64 {
	out := map[string]int64{}
	for _, port := range h.rows(bridge, "ports", tablePort) {
		for _, i := range h.rows(port, "interfaces", tableInterface) {
			number := ovsdb.Atom[int64](i, "ofport")
			if number > 0 && slices.Contains([]string{"patch", "vxlan", "gre", "ip6gre", "geneve", "stt"}, ovsdb.Atom[string](i, "type")) {
				out[name(i)] = number
			}
		}
	}
	return out
}

// withBridge runs f on an OpenFlow connection to a bridge.
func (h *host) withBridge(ctx context.Context, bridge string, f func(*flowsave.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, bridgeTimeout)
	defer cancel()
	return ovs.WithBridge(ctx, h.runDir, bridge, f)
}

// await returns the last error of check if the database does not satisfy it within limit.
func (h *host) await(ctx context.Context, limit time.Duration, check func() error) error {
	deadline := time.After(limit)
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-h.replica.Changed():
		case <-h.session.Done():
			return h.session.Err()
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-deadline:
			return err
		}
	}
}

// ofKvnet reports whether kvnet has set a generation id. Its ids have an epoch in their upper half.
func ofKvnet(generation uint64) bool { return generation>>32 != 0 }
