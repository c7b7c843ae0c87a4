package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/pause"
)

// foundingTimeout is how long a founder waits for the stores of the others: they
// may be started one after the other.
const foundingTimeout = 10 * time.Minute

// findCluster finds out which cluster this server belongs to, or founds or joins one,
// and opens the store.
func (n *Node) findCluster(ctx context.Context, restAddr net.Addr) error {
	if err := os.MkdirAll(n.c.DataDir, 0o700); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	start := func(clusterID string, hasData bool) error {
		return n.startGossip(ctx, clusterID, hasData, restAddr.String())
	}
	if len(n.c.StoreEndpoints) > 0 {
		return n.openThenGossip(ctx, start)
	}
	data := store.HasData(n.c.DataDir)
	switch id, err := store.ReadIdentity(n.c.DataDir); {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case data && err == nil:
		if err := start(id.Cluster.ID, true); err != nil {
			return err
		}
		var removed store.RemovedError
		if err := n.open(ctx, store.Cluster{}); !errors.As(err, &removed) || !n.mayRejoin(ctx, removed.Member) {
			return err
		}
		if err := n.forgetCluster(ctx); err != nil {
			return err
		}
	case data || !n.c.clustered() && !n.promised():
		return n.openThenGossip(ctx, start)
	}
	if err := start("", false); err != nil {
		return err
	}
	plan, err := n.plan(ctx)
	if err != nil {
		return err
	}
	n.phase.set("this server's store is waiting for its peers")
	founding, cancel := context.WithTimeout(ctx, foundingTimeout)
	defer cancel()
	err = n.open(founding, plan)
	// A plan to join is out of date as soon as another server is taken in, and
	// then the engine doesn't begin. Asking again brings a new one.
	for range joinAttempts {
		if err == nil {
			break
		}
		if !plan.Joining || store.HasData(n.c.DataDir) || !pause.For(founding, time.Second/2) {
			return err
		}
		n.log.Info("the store could not join yet; asking for the members again", "reason", err)
		if plan, err = n.join(founding, plan.ID); err == nil {
			err = n.open(founding, plan)
		}
	}
	if err != nil {
		return err
	}
	// The data says from now on which cluster it is. A promise that outlives the
	// data would let an empty server go on as one that has voted.
	if err := os.Remove(string(n.records())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete the plan of the cluster: %w", err)
	}
	return nil
}

// joinAttempts bounds how often a server that is being taken in asks for the
// members again.
const joinAttempts = 10

// openThenGossip opens the store, reads the cluster id from it, and then starts gossip.
func (n *Node) openThenGossip(ctx context.Context, start func(clusterID string, hasData bool) error) error {
	if err := n.open(ctx, store.Cluster{}); err != nil {
		return err
	}
	id, err := n.store.ClusterID(ctx)
	if err != nil {
		return err
	}
	return start(id, true)
}

// records is where this server keeps what it has promised while a cluster was
// being founded.
func (n *Node) records() gossip.RecordFile {
	return gossip.RecordFile(filepath.Join(n.c.DataDir, "founding.json"))
}

// promised reports whether this server was about to found a cluster with others
// when it ended.
func (n *Node) promised() bool {
	r, err := n.records().Load()
	return err != nil || r.Plan != nil
}

// plan founds a cluster with others, or finds one and has it take this server in.
func (n *Node) plan(ctx context.Context) (store.Cluster, error) {
	n.phase.set("")
	g := n.gossip.Load()
	plan, err := g.Form(ctx, gossip.FormConfig{
		Expect: n.c.BootstrapExpect, Self: gossip.StoreMember{Name: n.c.Name, PeerURL: n.peerURL()}, Records: n.records(),
	})
	if err != nil {
		return store.Cluster{}, err
	}
	if err := n.checkOlderServers(); err != nil { // before the others add a member to their store
		return store.Cluster{}, err
	}
	if plan.Joining {
		return n.join(ctx, plan.ClusterID)
	}
	members := map[string]string{}
	for _, m := range plan.Members {
		u, err := url.Parse(m.PeerURL)
		if err != nil {
			return store.Cluster{}, fmt.Errorf("the plan of the cluster: the address of server %q: %w", m.Name, err)
		}
		members[m.Name] = u.Host
	}
	return store.Cluster{ID: plan.ClusterID, Members: members}, nil
}

// joinTimeout bounds one request to be taken in. The members have to be in touch
// with each other for 5 s before they take somebody in.
const joinTimeout = 20 * time.Second

// join asks members of the cluster, one after the other, to take this server in.
func (n *Node) join(ctx context.Context, cluster string) (store.Cluster, error) {
	g := n.gossip.Load()
	payload, err := json.Marshal(joinRequest{Address: n.peerAddress()})
	if err != nil {
		return store.Cluster{}, err
	}
	n.phase.set("this server is joining the cluster")
	var logged string
	for {
		for _, m := range g.Members() {
			if m.Name == n.c.Name || m.State != gossip.Alive || m.Meta.ClusterID != cluster {
				continue
			}
			plan, err := n.askToJoin(ctx, m.Name, cluster, payload)
			if err == nil {
				n.log.Info("joining the cluster", "cluster", cluster, "member", m.Name)
				return plan, nil
			}
			if ctx.Err() != nil {
				return store.Cluster{}, context.Cause(ctx)
			}
			if text := err.Error(); text != logged {
				logged = text
				n.log.Warn("this server could not join the cluster yet; trying again", "error", err)
				n.phase.set("the cluster has not admitted this server yet: " + text)
			}
		}
		if !pause.For(ctx, time.Second) {
			return store.Cluster{}, context.Cause(ctx)
		}
	}
}

func (n *Node) askToJoin(ctx context.Context, member, cluster string, payload []byte) (store.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	b, err := n.gossip.Load().Call(ctx, member, joinKind, payload)
	if err != nil {
		return store.Cluster{}, err
	}
	var plan store.Cluster
	if err := json.Unmarshal(b, &plan); err != nil {
		return store.Cluster{}, fmt.Errorf("%s: read the answer of member %q: %w", joinKind, member, err)
	}
	if plan.ID != cluster || !plan.Joining {
		return store.Cluster{}, fmt.Errorf("%s: member %q answered with a plan for the cluster %q", joinKind, member, plan.ID)
	}
	return plan, nil
}

// open opens the store.
func (n *Node) open(ctx context.Context, plan store.Cluster) error {
	c := n.c
	var host string
	if g := n.gossip.Load(); g != nil {
		host, _, _ = net.SplitHostPort(g.Address())
	}
	sc, err := c.externalStore()
	if err != nil {
		return err
	}
	if len(sc.Endpoints) > 0 {
		n.log.Info("connecting to the external etcd", "endpoints", sc.Endpoints)
	}
	if slices.ContainsFunc(sc.Endpoints, func(e string) bool { return plaintext(e) != plaintext(sc.Endpoints[0]) }) {
		n.log.Warn("--store-endpoints mixes http:// and https://; use one scheme for all")
	}
	if slices.ContainsFunc(c.StoreEndpoints, func(e string) bool { return strings.Contains(e, "@") }) {
		n.log.Warn("credentials in --store-endpoints have no effect; use --store-user and --store-password-file")
	}
	if sc.Password != "" && slices.ContainsFunc(sc.Endpoints, plaintext) {
		n.log.Warn("the password of --store-user is sent unencrypted; use https:// in --store-endpoints")
	}
	sc.Name, sc.Dir, sc.Logger, sc.Observer = c.Name, c.DataDir, n.log, n.storeStats
	sc.ServersBefore, sc.AddressHolder = n.ServersBefore, n.host.AddressHolder
	sc.Grace, sc.OldestRulesVersion = n.load.Grace, c.OldestRulesVersion
	sc.HoldDowns = true // the leader's Work ends them
	sc.Election = c.StoreElectionTimeout
	if len(sc.Endpoints) == 0 {
		sc.OpenTimeout = foundingTimeout // a restart would only read the same files again
	}
	sc.Listen, sc.Advertise, sc.Cluster = c.StoreListen, c.storeAdvertise(host), plan
	sc.PeerCertFile, sc.PeerKeyFile, sc.PeerCAFile = c.StorePeerCert, c.StorePeerKey, c.StorePeerCA
	if key, err := n.gossipKey(); err != nil {
		return err
	} else if len(key) > 0 && c.StorePeerCert == "" && len(c.StoreEndpoints) == 0 {
		own, _, _ := net.SplitHostPort(n.peerAddress())
		files, err := peerTLSFromKey(c.DataDir, key, own)
		if err != nil {
			return err
		}
		sc.PeerCertFile, sc.PeerKeyFile, sc.PeerCAFile = files.cert, files.key, files.ca
	}
	st, err := store.Open(ctx, sc, n.host.DB)
	if err != nil {
		return err
	}
	n.store = st
	return nil
}

// Leave closes what Enter opened.
func (n *Node) Leave() error {
	var errs []error
	if g := n.gossip.Load(); g != nil {
		errs = append(errs, g.Close(context.Background()))
	}
	if n.store != nil {
		errs = append(errs, n.store.Close())
	}
	return errors.Join(errs...)
}

// waiting says why this server can't serve clients yet.
func (n *Node) waiting() string {
	if n.opened.Load() != nil {
		return "this server has not loaded the store yet"
	}
	if why := n.phase.get(); why != "" {
		return why
	}
	var here []string
	if g := n.gossip.Load(); g != nil {
		for _, m := range g.Members() {
			if m.State == gossip.Alive {
				here = append(here, m.Name)
			}
		}
	}
	slices.Sort(here)
	expect := n.c.BootstrapExpect
	switch missing := expect - len(here); {
	case expect == 1:
		return "this server is waiting for a cluster to join: it bootstraps one only if the --join addresses are all its own"
	case expect < 2:
		return "this server is waiting for a cluster to join: no member responds at the --join addresses"
	case missing == 1:
		return fmt.Sprintf("this server is waiting for 1 more server to bootstrap a cluster of %d; present: %s", expect, strings.Join(here, ", "))
	case missing > 1:
		return fmt.Sprintf("this server is waiting for %d more servers to bootstrap a cluster of %d; present: %s", missing, expect, strings.Join(here, ", "))
	}
	return fmt.Sprintf("the servers %s are bootstrapping a cluster of %d; if that takes long, see the log", strings.Join(here, ", "), expect)
}
