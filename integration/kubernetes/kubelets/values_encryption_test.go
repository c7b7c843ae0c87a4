package kubelets

import (
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

func TestEncryptionValuesChangeOnlyTheServers(t *testing.T) {
	tools := testcluster.Tools(t)
	const on = "--set encryptTunnels=true "
	refused(t, tools, render+on+"--set plaintext=true", "needs plaintext=false")
	refused(t, tools, render+on+"--set servers.settings.datapath-type=netdev", "needs the kernel datapath")
	refused(t, tools, render+"--set servers.settings.encrypt-tunnels=true", "set encryptTunnels")

	for _, c := range []struct{ flags, want, absent string }{
		{"", `{name: ovs, mountPath: "/var/run/openvswitch"}`, "KVNET_ENCRYPT_TUNNELS"},
		{on + "--set ports.wireguard=null", `KVNET_ENCRYPT_TUNNELS value: "true"`, "KVNET_WIREGUARD_PORT"},
		{"--set ports.wireguard=51820", `KVNET_WIREGUARD_PORT value: "51820"`, "KVNET_ENCRYPT_TUNNELS"},
		{"--set agents.ovsRunDir=/run/other", `{name: ovs, mountPath: "/run/other"}`, "/var/run/openvswitch"},
	} {
		got := strings.Join(strings.Fields(tools.Run(t, render+c.flags)), " ")
		if !strings.Contains(got, c.want) || strings.Contains(got, c.absent) {
			t.Errorf("%s: want %s, and no %s", c.flags, c.want, c.absent)
		}
	}

	const nodes = render + "--set openvswitch.enabled=true -s templates/switches.yaml -s templates/agents.yaml "
	if tools.Run(t, nodes) != tools.Run(t, nodes+on) {
		t.Error("encryptTunnels changes the pods of switches or agents")
	}
}
