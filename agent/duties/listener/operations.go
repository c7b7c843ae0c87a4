package listener

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"kvnet/agent/host/ovs"
	"kvnet/agent/host/preflight"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

func target(r *ovsdb.Record) string { return ovsdb.Atom[string](r, "target") }

func agentMark() ovsdb.Map { return ovsdb.StringMap(map[string]string{externalids.Agent: "true"}) }

// sslOperations points Open vSwitch at the agent's files. It has one set of files for all
// connections, so that of somebody else is an error.
func sslOperations(tables *ovsdb.Tables, dir statedir.Dir) ([]ovsdb.Operation, error) {
	files := ovsdb.Row{
		"private_key": ovsdb.Of(dir.Path(statedir.KeyPairFile)),
		"certificate": ovsdb.Of(dir.Path(statedir.KeyPairFile)),
		"ca_cert":     ovsdb.Of(dir.Path(statedir.ServerCAFile)),
	}
	for row := range tables.All(ovs.TableSSL) {
		if !row.HasExternalID(externalids.Agent) {
			return nil, preflight.ForeignTLS(row)
		}
		for column, file := range files {
			if !file.Equal(row.Value(column)) {
				return []ovsdb.Operation{ovsdb.Update(ovs.TableSSL, files, ovsdb.IsRow(row.ID))}, nil
			}
		}
		return nil, nil
	}
	files[ovs.ExternalIDs] = agentMark()
	return []ovsdb.Operation{ovsdb.Insert(ovs.TableSSL, "ssl", files), ovs.MutateRoot("ssl", "insert", ovsdb.Of(ovsdb.Named("ssl")))}, nil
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
	for m := range tables.All(ovs.TableManager) {
		if target(m) == want {
			missing = false
		} else if m.HasExternalID(externalids.Agent) {
			ops = append(ops, ovs.MutateRoot("manager_options", "delete", ovsdb.Of(m.ID)))
		}
	}
	if missing {
		ops = append(ops, ovsdb.Insert(ovs.TableManager, "manager", ovsdb.Row{"target": ovsdb.Of(want), ovs.ExternalIDs: agentMark()}),
			ovs.MutateRoot("manager_options", "insert", ovsdb.Of(ovsdb.Named("manager"))))
	}
	return ops
}

// plaintextOperations closes the servers' plaintext port, unless they may need it. It also returns the managers' targets.
func plaintextOperations(tables *ovsdb.Tables, s *agentapi.Settings) (ops []ovsdb.Operation, closed []string) {
	if !s.TLSOnly && !bridgesUseTLS(tables) {
		return nil, nil
	}
	for m := range tables.All(ovs.TableManager) {
		if isPlaintextListener(target(m), s.PlaintextOVSDBPort) {
			ops = append(ops, ovs.MutateRoot("manager_options", "delete", ovsdb.Of(m.ID)))
			closed = append(closed, target(m))
		}
	}
	return ops, closed
}

// bridgesUseTLS reports whether kvnet's controllers are all over TLS, and one is connected. The
// leader sets them so only after it has reached the database over TLS.
func bridgesUseTLS(tables *ovsdb.Tables) bool {
	connected := false
	for c := range tables.All(ovs.TableController) {
		if c.HasExternalID(externalids.Cluster) {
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
