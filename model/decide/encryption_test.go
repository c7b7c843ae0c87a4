package decide

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

// encryptingCluster has a worker at each of some steps, whose name is its key, and two nodes that never count.
func encryptingCluster(t *testing.T, network model.NetworkType, step model.EncryptionStep, nodes ...model.EncryptionStep) state.Snapshot {
	t.Helper()
	objects := []model.Object{
		&model.Policy{Encryption: model.Encryption{Step: step}},
		&model.Network{ID: "n", Type: network, MTU: 1450},
		&model.Node{Hostname: "without-tunnels", Type: model.NodeWorker},
		&model.Node{Hostname: "unsupported", Type: model.NodeWorker, DataIP: netip.MustParseAddr("192.0.2.99")},
		&model.NodeStatus{Hostname: "unsupported", Unsupported: true},
	}
	for i, reached := range nodes {
		name := fmt.Sprint("w", i)
		objects = append(objects,
			&model.Node{Hostname: name, Type: model.NodeWorker, DataIP: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})},
			&model.NodeStatus{Hostname: name, Encryption: model.NodeEncryption{Step: reached, PublicKey: name}})
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	return db.Snapshot()
}

func TestEncryptionMovesOneStepWhenAllNodesHaveFollowed(t *testing.T) {
	const (
		off     = model.EncryptionOff
		receive = model.EncryptionReceive
		send    = model.EncryptionSend
		require = model.EncryptionRequire
		vxlan   = model.NetworkVXLAN
	)
	for _, c := range []struct {
		name    string
		enabled bool
		db      state.Snapshot
		want    model.EncryptionStep
	}{
		{"off", false, encryptingCluster(t, vxlan, off, off, off), off},
		{"turned on", true, encryptingCluster(t, vxlan, off, off, off), receive},
		{"one cannot receive", true, encryptingCluster(t, vxlan, receive, receive, receive, off), receive},
		{"all receive", true, encryptingCluster(t, vxlan, receive, receive, receive), send},
		{"one sends plaintext", true, encryptingCluster(t, vxlan, send, send, receive), send},
		{"all send", true, encryptingCluster(t, vxlan, send, send, send), require},
		{"nodes join", true, encryptingCluster(t, vxlan, require, require, off, off), require},
		{"no tunnels", true, encryptingCluster(t, model.NetworkFLAT, off, off, off), require},
		{"GRE", true, encryptingCluster(t, model.NetworkGRE, off, off, off), off},
		{"an old backup and a dead node", true, encryptingCluster(t, vxlan, off, require, require, off), require},
		{"one is ahead", true, encryptingCluster(t, vxlan, receive, require, off), receive},
		{"turned off", false, encryptingCluster(t, vxlan, require, require, require), send},
		{"one drops plaintext", false, encryptingCluster(t, vxlan, send, send, require), send},
		{"all accept plaintext", false, encryptingCluster(t, vxlan, send, send, off), receive},
		{"one encrypts", false, encryptingCluster(t, vxlan, receive, off, send), receive},
		{"none encrypts", false, encryptingCluster(t, vxlan, receive, off, receive), off},
	} {
		settings := model.EncryptionSettings{Enabled: c.enabled, Port: 8186}
		want := model.Encryption{Step: c.want}
		if c.enabled || c.want != off {
			want.EncryptionSettings = settings
		}
		if c.enabled && c.want == receive {
			want.ProbeMTU = 1450
		}
		if got := Encryption(c.db, settings); got != want {
			t.Errorf("%s: %+v, want %+v", c.name, got, want)
		}
	}
}

func TestANodeKeepsItsKeyUntilItReportsOneOfItsOwn(t *testing.T) {
	db := encryptingCluster(t, model.NetworkVXLAN, model.EncryptionSend, model.EncryptionSend, model.EncryptionSend)
	for _, c := range []struct{ version, reported, want string }{{"", "", "w0"}, {"v1", "w1", "w0"}, {"v1", "new", "new"}, {"v1", "", ""}} {
		h := &model.Host{Agent: model.AgentReport{Version: c.version}}
		h.Agent.Encryption.PublicKey = c.reported
		if got := nodeEncryption(db, h, db.NodeStatus("w0").Encryption); got.PublicKey != c.want {
			t.Errorf("%+v: the key is %q", c, got.PublicKey)
		}
	}
}
