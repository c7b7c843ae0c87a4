package hosts

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/vswitch"
)

func TestAHostGetsOnlyTheTunnelsThatItEncrypts(t *testing.T) {
	both := []uint16{14789, 6081}
	for _, c := range []struct {
		cluster, node model.EncryptionStep
		known         []uint16
		datapath      string
		want          string
	}{
		{model.EncryptionReceive, model.EncryptionOff, nil, "netdev", "patch vxlan geneve gre"},
		{model.EncryptionSend, model.EncryptionOff, both, "system", "patch vxlan geneve"},
		{model.EncryptionSend, model.EncryptionOff, nil, "system", "patch"},
		{model.EncryptionRequire, model.EncryptionSend, both, "", "patch vxlan geneve"},
		{model.EncryptionRequire, model.EncryptionReceive, both, "system", "patch"},
		{model.EncryptionRequire, model.EncryptionRequire, both, "netdev", "patch"},
		{model.EncryptionRequire, model.EncryptionRequire, []uint16{4789, 6081}, "system", "patch geneve"},
	} {
		h := vswitch.Host{Datapath: c.datapath}
		h.Agent.Encryption.Step = c.node
		h.Agent.Encryption.TunnelPorts = c.known
		want := []bridges.Bridge{{Ports: []bridges.Port{{Type: "patch"}, {Type: "vxlan", UDPPort: 14789}, {Type: "geneve"}, {Type: "gre"}}}}
		withholdPlaintextTunnels(want, model.Encryption{Enabled: true, Step: c.cluster}, h)
		var got []string
		for _, p := range want[0].Ports {
			got = append(got, p.Type)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: the host gets %v", c, got)
		}
	}
}
