package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"kvnet/cluster/etcd"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// externalCluster is an etcd of three members whose addresses outlast a restart.
type externalCluster struct {
	t       *testing.T
	dir     string
	configs []*embed.Config
	members []*embed.Etcd
}

func newExternalCluster(t *testing.T, maxOps uint) *externalCluster {
	t.Helper()
	c := &externalCluster{t: t, dir: t.TempDir()}
	var initial []string
	for _, name := range []string{"a", "b", "c"} {
		m := embed.NewConfig()
		m.Name, m.Dir = name, c.dir+"/"+name
		m.EnableGRPCGateway, m.UnsafeNoFsync, m.MaxTxnOps = false, true, maxOps
		m.TickMs, m.ElectionMs = 50, 500
		m.ListenClientUrls, m.ListenPeerUrls = unusedURL(t), unusedURL(t)
		m.AdvertiseClientUrls, m.AdvertisePeerUrls = m.ListenClientUrls, m.ListenPeerUrls
		m.ZapLoggerBuilder = embed.NewZapLoggerBuilder(etcd.Logger(slog.New(slog.DiscardHandler)))
		c.configs = append(c.configs, m)
		initial = append(initial, name+"="+m.ListenPeerUrls[0].String())
	}
	for _, m := range c.configs {
		m.InitialCluster = strings.Join(initial, ",")
	}
	t.Cleanup(c.stop)
	c.start()
	return c
}

// unusedURL is not on 127.0.0.1, so no other test's listener or connection takes its port meanwhile.
func unusedURL(t *testing.T) []url.URL {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprintf("127.0.77.%d:0", 1+externalHosts.Add(1)%250))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return []url.URL{{Scheme: "http", Host: listener.Addr().String()}}
}

var externalHosts atomic.Uint32

func (c *externalCluster) start() {
	c.t.Helper()
	for _, config := range c.configs {
		m, err := embed.StartEtcd(config)
		if err != nil {
			c.t.Fatal(err)
		}
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		select {
		case <-m.Server.ReadyNotify():
		case <-ctx(c.t).Done():
			c.t.Fatal("a member was not ready in time")
		}
	}
}

func (c *externalCluster) stop() {
	var closing sync.WaitGroup
	for _, m := range c.members {
		closing.Go(func() {
			m.Server.HardStop() // without handing the lead to a member that is stopping too
			m.Close()
		})
	}
	closing.Wait()
	c.members = nil
}

// snapshot copies the members' data, and returns a function that puts it back.
func (c *externalCluster) snapshot() (restore func()) {
	replace := func(to, from string) {
		c.stop()
		if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from))); err != nil {
			c.t.Fatal(err)
		}
		c.start()
	}
	saved := c.t.TempDir()
	replace(saved, c.dir)
	return func() { replace(c.dir, saved) }
}

func (c *externalCluster) config() Config {
	config := Config{Logger: testLog(c.t)}
	for _, m := range c.configs {
		config.Endpoints = append(config.Endpoints, m.ListenClientUrls[0].String())
	}
	return config
}

// cutOffFollower leaves a member its clients, but takes its peers.
func (c *externalCluster) cutOffFollower() {
	follower := c.members[0].Server
	if follower.Leader() == follower.MemberID() {
		follower = c.members[1].Server
	}
	for _, other := range c.members {
		if other.Server != follower {
			other.Server.CutPeer(follower.MemberID())
			follower.CutPeer(other.Server.MemberID())
		}
	}
	testenv.Eventually(c.t, "the member has no leader", func() error {
		if leader := follower.Leader(); leader != 0 {
			return fmt.Errorf("it follows %s", leader)
		}
		return nil
	})
}

func TestWritesAvoidAnExternalMemberThatIsCutOff(t *testing.T) {
	testenv.Alone(t)
	cluster := newExternalCluster(t, embed.DefaultMaxTxnOps)
	f := open(t, cluster.config())
	cluster.cutOffFollower()
	for i := range 9 { // the client takes the members in turn
		for range i / 3 { // so that no number of requests per write keeps all writes on one member
			if _, err := f.Notes(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		name := fmt.Sprint("r", i)
		// This context has no deadline, so the store's own applies. A longer one would let a retry hide the wait.
		if f.at(f.Create(t.Context(), router(name))).Router(name) == nil {
			t.Errorf("router %s is missing", name)
		}
	}
}

func TestARunningServerFollowsARestoreOfItsExternalCluster(t *testing.T) {
	t.Parallel()
	cluster := newExternalCluster(t, embed.DefaultMaxTxnOps)
	config := cluster.config()
	config.tuning.check = time.Hour // by then the revision has caught up
	f := open(t, config)
	restore := cluster.snapshot()
	for _, name := range []string{"lost1", "lost2"} {
		f.at(f.Create(ctx(t), router(name)))
	}
	restore()
	other := open(t, cluster.config())
	for _, name := range []string{"new1", "new2", "new3"} {
		other.at(other.Create(ctx(t), router(name)))
	}
	testenv.Eventually(t, "the server has exactly the stored routers", func() error {
		if got := f.db.Snapshot().Keys(model.KindRouter); !slices.Equal(got, []string{"new1", "new2", "new3"}) {
			return fmt.Errorf("it has %v", got)
		}
		return nil
	})
}

func TestAnExternalClusterCanBeMarkedAsRestored(t *testing.T) {
	t.Parallel()
	config := newExternalCluster(t, embed.DefaultMaxTxnOps).config()
	if err := MarkRestored(ctx(t), config); err == nil || !strings.Contains(err.Error(), "no data of kvnet") {
		t.Fatalf("an etcd that kvnet has never used: %v", err)
	}
	f := open(t, config)
	before, _, err := f.readMeta(ctx(t))
	if err := errors.Join(err, MarkRestored(ctx(t), config)); err != nil {
		t.Fatal(err)
	}
	if after, _, err := f.readMeta(ctx(t)); err != nil || after.Epoch <= before.Epoch || after.ClusterID != before.ClusterID {
		t.Errorf("the store was %+v and is %+v: %v", before, after, err)
	}
	notes, err := f.Notes(ctx(t))
	var freshness Freshness
	if err := errors.Join(err, json.Unmarshal(notes[FreshnessNote], &freshness)); err != nil || !freshness.Restored {
		t.Errorf("the note is %+v: %v", freshness, err)
	}
}

func TestAnExternalClusterDecidesHowLargeAWriteMayBe(t *testing.T) {
	t.Parallel()
	f := open(t, newExternalCluster(t, 400).config())
	putNodes := func(count int) error { // each takes three operations
		var writes []Write
		for i := range count {
			id := model.DPID(count*1000 + 2*i)
			writes = append(writes, Write{New: node(id.String(), model.DeviceID(id.String()), model.DeviceID((id + 1).String()))})
		}
		_, err := f.Put(ctx(t), writes)
		return err
	}
	if err := putNodes(100); err != nil {
		t.Errorf("within etcd's limit: %v", err)
	}
	if err := putNodes(200); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "--max-txn-ops") {
		t.Errorf("above it: %v", err)
	}
}
