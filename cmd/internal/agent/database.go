package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/preflight"
	"kvnet/southbound/ovsdb"
)

const (
	tableRoot       = "Open_vSwitch"
	tableManager    = "Manager"
	tableSSL        = "SSL"
	tableController = "Controller"
	tableBridge     = "Bridge"
	tablePort       = "Port"
	tableInterface  = "Interface"
	externalIDs     = "external_ids"

	// keyCluster marks the rows that the servers manage.
	keyCluster = "kvnet"
)

var monitored = map[string][]string{
	tableRoot:       {"manager_options", "ssl", externalIDs},
	tableManager:    {"target", "is_connected", externalIDs},
	tableSSL:        {"private_key", "certificate", "ca_cert", externalIDs},
	tableController: {"target", "is_connected", externalIDs},
	tableBridge:     {"name", "datapath_type"},
	tablePort:       {"name", externalIDs},
	tableInterface:  {"name", "type"},
}

var errNoOVS = errors.New("it is not running")

// database is the connection to the host's OVSDB.
type database struct {
	runDir  string
	session *ovsdb.Session // nil: not connected
	replica *ovsdb.Replica
	// managerSince is the latest time at which ovsdb-server may have got the agent's manager.
	managerSince time.Time
}

func (d *database) remote() ovsdb.Remote {
	return ovsdb.Remote{Method: "unix", Address: filepath.Join(d.runDir, "db.sock")}
}

// owner returns the user that runs Open vSwitch, or the agent's own while that is unknown.
func (d *database) owner() owner {
	if o, err := ownerOf(d.remote().Address); err == nil {
		return o
	}
	return self()
}

// read returns the current tables and their root row, connecting first if necessary.
func (d *database) read(ctx context.Context) (*ovsdb.Tables, *ovsdb.Record, error) {
	if d.session == nil || d.session.Err() != nil {
		d.close()
		session, err := ovsdb.Dial(ctx, d.remote(), ovsdb.Config{})
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil, fmt.Errorf("%w: %w", errNoOVS, err)
		}
		if err != nil {
			return nil, nil, err
		}
		if d.replica, err = session.Monitor(ctx, withPreflight(monitored)); err != nil {
			session.Close()
			return nil, nil, err
		}
		d.session = session
		d.managerSince = time.Now()
	}
	tables := d.replica.Tables()
	for root := range tables.All(tableRoot) {
		return tables, root, nil
	}
	return nil, nil, errors.New("its database is not initialized")
}

func (d *database) close() {
	if d.session != nil {
		d.session.Close()
		d.session = nil
	}
}

// configure points Open vSwitch at the certificate, opens OVSDB over TLS, closes the plaintext
// port when it is no longer needed, and writes the report. None of this touches a bridge.
func (d *database) configure(ctx context.Context, state stateDir, s *agentapi.Settings, report map[string]string, log *slog.Logger) error {
	tables, root, err := d.read(ctx)
	if err != nil {
		return err
	}
	ops := reportOperations(root, report)
	sslOps, sslErr := sslOperations(tables, state)
	ops = append(ops, sslOps...)
	var closed []string
	if sslErr != nil {
		// With another's CA, the port would admit that CA's clients.
		ops = append(ops, managerOperations(tables, "")...)
	} else {
		if changes := managerOperations(tables, listenTarget(s.OVSDBPort, s.ManagementIP)); len(changes) > 0 {
			ops = append(ops, changes...)
			d.managerSince = time.Now()
		}
		if s.TLSOnly || bridgesUseTLS(tables) {
			for m := range tables.All(tableManager) {
				if isPlaintextListener(target(m), s.PlaintextOVSDBPort) {
					ops, closed = append(ops, mutateRoot("manager_options", "delete", ovsdb.Of(m.ID))), append(closed, target(m))
				}
			}
		}
	}
	if len(ops) > 0 {
		if _, err := d.session.Transact(ctx, ops...); err != nil {
			return err
		}
	}
	if len(closed) > 0 {
		log.Info("plaintext OVSDB port closed", "managers", closed)
	}
	return sslErr
}

func target(r *ovsdb.Record) string { return ovsdb.Atom[string](r, "target") }

func agentMark() ovsdb.Map { return ovsdb.StringMap(map[string]string{keyAgent: "true"}) }

func mutateRoot(column, mutator string, value ovsdb.Value) ovsdb.Operation {
	return ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: column, Mutator: mutator, Value: value}})
}

// reportOperations makes the agent's keys in the root row equal to report, apart from uplinkKeys.
func reportOperations(root *ovsdb.Record, report map[string]string) []ovsdb.Operation {
	current, stale := ovsdb.Map{}, ovsdb.Set{}
	ids, _ := root.Value(externalIDs).(ovsdb.Map)
	for key, value := range ids {
		if name, _ := key.(string); strings.HasPrefix(name, keyAgent) && !slices.Contains(uplinkKeys, name) {
			current[key], stale = value, append(stale, key)
		}
	}
	if want := ovsdb.StringMap(report); !want.Equal(current) {
		return []ovsdb.Operation{mutateRoot(externalIDs, "delete", stale), mutateRoot(externalIDs, "insert", want)}
	}
	return nil
}

// sslOperations points Open vSwitch at the agent's files. It has one set of files for all
// connections, so that of somebody else is an error.
func sslOperations(tables *ovsdb.Tables, state stateDir) ([]ovsdb.Operation, error) {
	files := ovsdb.Row{
		"private_key": ovsdb.Of(state.path(keyPairFile)), "certificate": ovsdb.Of(state.path(keyPairFile)), "ca_cert": ovsdb.Of(state.path(serverCAFile)),
	}
	for row := range tables.All(tableSSL) {
		if !row.HasExternalID(keyAgent) {
			return nil, preflight.ForeignTLS(row)
		}
		for column, file := range files {
			if !file.Equal(row.Value(column)) {
				return []ovsdb.Operation{ovsdb.Update(tableSSL, files, ovsdb.IsRow(row.ID))}, nil
			}
		}
		return nil, nil
	}
	files[externalIDs] = agentMark()
	return []ovsdb.Operation{ovsdb.Insert(tableSSL, "ssl", files), mutateRoot("ssl", "insert", ovsdb.Of(ovsdb.Named("ssl")))}, nil
}

func listenTarget(port uint16, address netip.Addr) string {
	if address = address.Unmap(); address.Is6() {
		return fmt.Sprintf("pssl:%d:[%s]", port, address)
	}
	return fmt.Sprintf("pssl:%d:%s", port, address)
}

// managerOperations leaves the agent with one manager, or with none if want is empty.
func managerOperations(tables *ovsdb.Tables, want string) (ops []ovsdb.Operation) {
	missing := want != ""
	for m := range tables.All(tableManager) {
		if target(m) == want {
			missing = false
		} else if m.HasExternalID(keyAgent) {
			ops = append(ops, mutateRoot("manager_options", "delete", ovsdb.Of(m.ID)))
		}
	}
	if missing {
		ops = append(ops, ovsdb.Insert(tableManager, "manager", ovsdb.Row{"target": ovsdb.Of(want), externalIDs: agentMark()}),
			mutateRoot("manager_options", "insert", ovsdb.Of(ovsdb.Named("manager"))))
	}
	return ops
}

// bridgesUseTLS reports whether kvnet's controllers are all over TLS, and one is connected. The
// leader sets them so only after it has reached the database over TLS.
func bridgesUseTLS(tables *ovsdb.Tables) bool {
	connected := false
	for c := range tables.All(tableController) {
		if c.HasExternalID(keyCluster) {
			if !strings.HasPrefix(target(c), "ssl:") {
				return false
			}
			connected = connected || ovsdb.Atom[bool](c, "is_connected")
		}
	}
	return connected
}

// isPlaintextListener reports whether a manager's target is ptcp:PORT or ptcp:PORT:ADDRESS.
func isPlaintextListener(target string, port uint16) bool {
	rest, passive := strings.CutPrefix(target, "ptcp:")
	number, _, _ := strings.Cut(rest, ":")
	if number == "" {
		number = "6640" // the default of Open vSwitch
	}
	return passive && number == strconv.Itoa(int(port))
}
