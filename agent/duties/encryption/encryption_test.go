package encryption

import (
	"net/netip"
	"os"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"kvnet/agent/duty"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
)

func TestMain(m *testing.M) { testns.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAKeyOfFormat1OpensOnlyForItsNode(t *testing.T) {
	dir := statedir.Dir(t.TempDir())
	must(t, os.CopyFS(string(dir), os.DirFS("testdata/format-1")))
	load := func(node string) wgtypes.Key {
		t.Helper()
		key, err := loadKey(dir, node)
		must(t, err)
		return key
	}
	sample := wgtypes.Key{31: 64}
	if load("w1") != sample {
		t.Error("the stored key was replaced")
	}
	ofCopy := load("w2")
	if ofCopy == sample || load("w2") != ofCopy {
		t.Error("a copy of the node has no lasting key of its own")
	}
	info, err := os.Stat(dir.Path(keyFile))
	must(t, err)
	if info.Mode() != 0o600 {
		t.Errorf("the file has the mode %s", info.Mode())
	}
	must(t, os.WriteFile(dir.Path(keyFile), []byte("damaged"), 0o600))
	if key := load("w2"); key == ofCopy || key == (wgtypes.Key{}) {
		t.Error("a damaged key was not replaced")
	}
}

func TestAChangeAmong1000NodesTouchesOnlyItsPeer(t *testing.T) {
	// The link stays down, so it sends nothing.
	if _, err := ensureLink(); err != nil {
		testenv.Need(t, testenv.KernelDatapath) // this kernel may lack WireGuard
		t.Fatal(err)
	}
	client, err := wgctrl.New()
	must(t, err)
	defer client.Close()
	newKey := func() wgtypes.Key {
		key, err := wgtypes.GeneratePrivateKey()
		must(t, err)
		return key
	}
	key := newKey()
	self := netip.MustParseAddr("127.1.0.1")
	e := agentapi.Encryption{Port: agentapi.DefaultWireGuardPort, Peers: map[netip.Addr]string{self: key.PublicKey().String()}}
	expectChanges := func(what string, count int) {
		t.Helper()
		for _, want := range []int{count, 0} {
			device, err := client.Device(linkName)
			must(t, err)
			if got := len(peerChanges(device.Peers, endpoints(self, e), nil)); got != want {
				t.Fatalf("%s: %d peers change, want %d", what, got, want)
			}
			must(t, New(duty.Env{}, nil).configureDevice(key, self, e))
		}
	}
	next := self.Next()
	for range 1000 {
		e.Peers[next] = newKey().String()
		next = next.Next()
	}
	expectChanges("a new link", 1000)
	e.Peers[next] = ""
	expectChanges("a node without a key", 0)
	e.Peers[next] = newKey().String()
	expectChanges("one more node", 1)
	e.Peers[next] = newKey().String()
	expectChanges("a replaced key", 2)
	e.Peers[next.Next()] = e.Peers[next]
	delete(e.Peers, next)
	expectChanges("another dataIp", 1)
	delete(e.Peers, next.Next())
	expectChanges("a deleted node", 1)
	e.Port++
	expectChanges("another port", 1000)
}
