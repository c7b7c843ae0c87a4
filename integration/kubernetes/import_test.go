package kubernetes

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"kvnet/integration/server"
)

// ONOS has most of what it knows from Kubernetes, as docs/tasks/moving-from-onos.md says.
func TestAnImportFromONOSLeavesObjectsToKubernetes(t *testing.T) {
	w := newWorld(t)
	w.sh("kubectl apply -f " + recorded)
	w.until(networking+"/network", "tenant-a", "office", "external")
	w.until(networking+"/router/router-1", "tenant-a")

	// ONOS knows the same, the MAC of the upstream router, a network that REST has made, and a
	// port of a VM whose end it has missed.
	const mac = "02:00:00:00:01:FE"
	var known struct{ Routers, Networks []map[string]any }
	for _, path := range []string{"/router", "/network"} {
		if err := w.kvnet.Read(w.ctx, networking+path, &known); err != nil {
			t.Fatal(err)
		}
	}
	known.Routers[0]["peerRouter"].(map[string]any)["mac"] = mac
	office := map[string]any{}
	for _, n := range known.Networks {
		if n["networkId"] == "office" {
			for k, v := range n {
				office[k] = v
			}
		}
	}
	office["networkId"], office["name"] = "by-rest", "by-rest"
	gone := map[string]any{"vmName": "gone", "networkId": "office", "macAddress": "02:00:00:00:02:01"}
	onos, err := json.Marshal(map[string]any{"router": known.Routers, "network": append(known.Networks, office), "port": []any{gone}})
	if err != nil {
		t.Fatal(err)
	}
	file := t.TempDir() + "/onos.json"
	if err := os.WriteFile(file, onos, 0o600); err != nil {
		t.Fatal(err)
	}
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(w.ctx, binary, "import", "--url", "http://"+w.kvnet.REST, "--from", file, "--yes")
	cmd.Env = append(os.Environ(), "KVNET_PASSWORD=rocks")
	out, err := cmd.CombinedOutput()
	for _, text := range []string{"kvnet watches Kubernetes at https://", "Created:\n  network by-rest\n", "router router-1: peerRouter.mac is absent",
		"Left out:\n  port 02:00:00:00:02:01: VM gone of Kubernetes"} {
		if err != nil || !strings.Contains(string(out), text) {
			t.Errorf("import: %v\n%s\nwant %q", err, out, text)
		}
	}
	w.until(networking+"/router/router-1", mac)

	w.sh(`kubectl patch virtualrouter router-1 --type merge -p '{"spec":{"description":"changed in Kubernetes"}}'`)
	w.until(networking+"/router/router-1", "changed in Kubernetes", mac)
	w.until(watch, "!written by REST")
}
