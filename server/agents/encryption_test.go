package agents

import (
	"net/netip"
	"testing"

	"kvnet/agentapi"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/server/agents/tracker"
)

func TestAgentsGetAKeyOnlyWhileItsNodeIsConfirmed(t *testing.T) {
	db := state.New()
	n := &model.Node{Created: 1, Hostname: "w1", Type: model.NodeWorker, DataIP: netip.MustParseAddr("192.0.2.1")}
	if err := db.Replace(1, []model.Object{n}); err != nil {
		t.Fatal(err)
	}
	sub, _ := db.Subscribe()
	defer sub.Close()
	settings := tracker.New(func(db state.View, _ string) (agentapi.Encryption, bool) {
		return encryptionOf(db, agentapi.Encryption{Enabled: true}), true
	})
	settings.Update(db.Snapshot().View, nil, allNodes)
	for i, want := range []string{"key", "", "key"} {
		st := &model.NodeStatus{Hostname: "w1", Life: 1, Unconfirmed: want == "", Encryption: model.NodeEncryption{PublicKey: "key"}}
		if err := db.Apply(int64(2+i), []state.Event{{Kind: st.Kind(), Key: st.Key(), Object: st}}); err != nil {
			t.Fatal(err)
		}
		snap, changes := sub.Take()
		settings.Update(snap.View, changes)
		encryption, _ := settings.Get(allNodes)
		peers := encryption.Peers
		if got, exists := peers[n.DataIP]; !exists || got != want {
			t.Errorf("after change %d the peers are %q, want one with %q", i, peers, want)
		}
	}
}
