package duty

import (
	"slices"
	"strings"

	"kvnet/agent/host/ovs"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// ReportOperations returns what writes some keys of the host report, which is in the external_ids of the root row.
// An empty value is no key.
func ReportOperations(root *ovsdb.Record, report map[string]string) (ops []ovsdb.Operation) {
	for key, value := range report {
		if current, _ := root.Key(ovs.ExternalIDs, key); current == value {
			continue
		}
		ops = append(ops, ovs.MutateRoot(ovs.ExternalIDs, "delete", ovsdb.Of(key)))
		if value != "" {
			ops = append(ops, ovs.MutateRoot(ovs.ExternalIDs, "insert", ovsdb.StringMap(map[string]string{key: value})))
		}
	}
	return ops
}

// ClearReport returns the report that deletes the keys of any agent, with some exceptions.
func ClearReport(root *ovsdb.Record, except ...string) map[string]string {
	report := map[string]string{}
	ids, _ := root.Value(ovs.ExternalIDs).(ovsdb.Map)
	for key := range ids {
		if name, _ := key.(string); strings.HasPrefix(name, externalids.Agent) && !slices.Contains(except, name) {
			report[name] = ""
		}
	}
	return report
}
