package uplinks

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/agent/duty"
	"kvnet/agent/host/ovs"
	"kvnet/agentapi"
	"kvnet/southbound/externalids"
	"kvnet/southbound/openflow/ovstest"
)

func TestOnlyAnUplinkThatKvnetHasAttachedIsDetachedForTheManagementAddress(t *testing.T) {
	sw := ovstest.Start(t)
	sw.AddBridge("br0", 1)
	const own, adopted = "external_ids:" + externalids.Cluster + "=c", "external_ids:" + externalids.Adopted + "=true"
	for port, marks := range map[string][]string{"own": {own}, "harmless": {own}, "no-uplink": {own}, "adopted": {own, adopted}, "foreign": {"tag=1"}} {
		sw.Vsctl(append([]string{"--no-wait", "add-port", "br0", port, "--", "set", "port", port}, marks...)...)
	}
	db := ovs.NewDatabase(filepath.Dir(sw.Management("br0")))
	db.Connect(t.Context())
	defer db.Close()
	snapshot := db.Snapshot()
	if snapshot.Err != nil {
		t.Fatal(snapshot.Err)
	}

	// Only the kernel's datapath can cut a host off.
	cutsOff := func(name string, _ netip.Addr) bool { return name != "harmless" }
	settings := &agentapi.Settings{Uplinks: []string{"own", "harmless", "adopted", "foreign"}}
	ops := New(duty.Env{Log: slog.New(slog.DiscardHandler)}).rescueOperations(snapshot.Tables, cutsOff, settings)
	if err := db.Transact(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	const want = "adopted foreign harmless no-uplink"
	if got := strings.Join(strings.Fields(sw.Vsctl("list-ports", "br0")), " "); got != want {
		t.Errorf("the ports are %q, want %q", got, want)
	}
}
