package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/hostport"
	"kvnet/internal/pause"
)

// The kinds of requests between servers.
const (
	joinKind     = "cluster/join"
	promoteKind  = "cluster/promote"
	statusKind   = "cluster/status"
	takeOverKind = "cluster/take-over"
)

// joinRequest asks a member to take the sender in.
type joinRequest struct {
	// Address is where its store will be reached, host:port.
	Address string `json:"address"`
}

func (n *Node) gossipKey() ([]byte, error) {
	if n.c.GossipKeyFile == "" {
		return nil, nil
	}
	return gossip.ReadKey(n.c.GossipKeyFile)
}

// peerAddress is where other servers reach this one's store.
func (n *Node) peerAddress() string {
	var host string
	if g := n.gossip.Load(); g != nil {
		host, _, _ = net.SplitHostPort(g.Address())
	}
	if a := n.c.storeAdvertise(host); a != "" {
		return a
	}
	return n.c.StoreListen
}

// peerURL is peerAddress with the way to speak to it.
func (n *Node) peerURL() string {
	if n.c.GossipKeyFile != "" || n.c.StorePeerCert != "" {
		return "https://" + n.peerAddress()
	}
	return "http://" + n.peerAddress()
}

// startGossip begins to look for other servers. A server that was not told to do
// so listens all the same, so that others can join it later, but goes without if
// it can't.
func (n *Node) startGossip(ctx context.Context, clusterID string, hasData bool, restAddr string) error {
	key, err := n.gossipKey()
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(n.c.gossipAdvertise())
	g, err := gossip.Start(ctx, gossip.Config{
		Name: n.c.Name, Listen: n.c.GossipListen, Advertise: n.c.Advertise, Join: n.c.Join,
		Preset: gossip.Preset(n.c.GossipPreset), Key: key, ClusterID: clusterID,
		Meta: gossip.Meta{
			REST: reachable(restAddr, host), OpenFlow: n.host.Controllers.Address(), PeerURL: n.peerURL(),
			Version: n.c.Version, HasData: hasData, RulesVersion: n.c.RulesVersion,
		},
		SeedFile: filepath.Join(n.c.DataDir, "gossip-seeds.json"), Logger: n.log, Observer: n.cluster, Grace: n.load.Grace,
	})
	if err != nil {
		if n.c.clustered() || n.c.GossipGiven {
			return fmt.Errorf("start the gossip on --gossip-listen %s: %w", n.c.GossipListen, err)
		}
		n.log.Warn("no gossip: other servers can't join this one", "listen", n.c.GossipListen, "error", err)
		return nil
	}
	g.Handle(joinKind, n.serveJoin)
	g.Handle(promoteKind, n.servePromote)
	g.Handle(retiredKind, n.serveRetired)
	g.Handle(statusKind, n.serveStatus)
	g.Handle(takeOverKind, n.serveTakeOver)
	for kind, h := range n.host.Handlers {
		g.Handle(kind, h)
	}
	n.gossip.Store(g)
	if own, _, _ := net.SplitHostPort(g.Address()); n.host.Controllers.Address() == "" && !hostport.OnLoopback(g.Address()) {
		n.host.Controllers.Advertise(own)
	}
	return g.UpdateMeta(func(m *gossip.Meta) { m.PeerURL, m.OpenFlow = n.peerURL(), n.host.Controllers.Address() })
}

var errNotOpen = errors.New("its store is not open yet")

// serveJoin takes a server without data into the cluster. A member of its name or
// address that has been in touch before has lost its data, for the gossip lets
// nobody in who has a living member's name or address: it is removed first. To
// let the newcomer go on under the old one's identity would lose writes that the
// old one had promised to keep.
func (n *Node) serveJoin(ctx context.Context, from gossip.Member, payload []byte) ([]byte, error) {
	st := n.opened.Load()
	if st == nil {
		return nil, errNotOpen
	}
	var r joinRequest
	if err := json.Unmarshal(payload, &r); err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	if from.Meta.HasData || from.Meta.ClusterID != "" {
		return nil, gossip.ErrHasData
	}
	if from.Meta.RulesVersion < n.c.OldestRulesVersion { // it would stay a member that never opens the store
		return nil, fmt.Errorf("%s is too old for this cluster: upgrade it to %s", from.Meta.Version, n.c.Version)
	}
	// The refusal must arrive while the sender still waits.
	ctx, cancel := context.WithTimeout(ctx, joinTimeout*3/4)
	defer cancel()
	members, err := st.Members(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := func() (store.Cluster, error) {
		for _, m := range members {
			same := m.Name == from.Name && m.Address == r.Address
			if (m.Name == from.Name || m.Address == r.Address) && (m.Started || !same) {
				if m.Name != from.Name && n.alive(m.Name) {
					return store.Cluster{}, fmt.Errorf("the member %q, which is alive, has the address %s", m.Name, r.Address)
				}
				n.log.Warn("a member has lost its data and is replaced", "member", m.Name, "address", m.Address, "by", from.Name, "at", r.Address)
				return st.ReplaceMember(ctx, m, from.Name, r.Address)
			}
		}
		return st.AddLearner(ctx, from.Name, r.Address)
	}()
	if err != nil {
		return nil, n.blameDead(err, members, from.Name)
	}
	n.log.Info("a server joined as a non-voting member", "member", from.Name, "address", r.Address)
	return json.Marshal(plan)
}

// blameDead adds the members that are down to the error of a join that they may have caused.
func (n *Node) blameDead(err error, members []store.Member, joining string) error {
	var dead []string
	for _, m := range members {
		if m.Name != joining && !n.alive(m.Name) {
			dead = append(dead, m.Name)
		}
	}
	if len(dead) == 0 || !errors.Is(err, store.ErrUnavailable) {
		return err
	}
	remedy := "run kvnet cluster remove for those that are gone for good"
	if h, _ := n.opened.Load().Health(); !h.Quorum {
		remedy = `see "Recovery" in docs/reference/cluster.md`
	}
	return fmt.Errorf("members are down: %s; start them, or %s: %w", strings.Join(dead, ", "), remedy, err)
}

// servePromote gives the sender its vote once it has caught up.
func (n *Node) servePromote(ctx context.Context, from gossip.Member, _ []byte) ([]byte, error) {
	st := n.opened.Load()
	if st == nil {
		return nil, errNotOpen
	}
	if err := st.Promote(ctx, from.Name); err != nil {
		return nil, err
	}
	n.log.Info("a server was promoted to a voting member", "member", from.Name)
	return nil, nil
}

// alive reports whether the gossip knows a living server of the name.
func (n *Node) alive(name string) bool {
	g := n.gossip.Load()
	if g == nil {
		return false
	}
	for _, m := range g.Members() {
		if m.Name == name {
			return m.State == gossip.Alive
		}
	}
	return false
}

// promoteTimeout bounds one request for a vote.
const promoteTimeout = 15 * time.Second

// seekVote asks the members for a vote until this server has one, and only then
// tells the others that it is one of the cluster: who has no vote can't lead.
func (n *Node) seekVote(ctx context.Context) {
	g := n.gossip.Load()
	var logged string
	for n.learner() {
		for _, m := range g.Members() {
			if m.Name == n.c.Name || m.State != gossip.Alive || m.Meta.ClusterID == "" || !n.learner() {
				continue
			}
			ask, cancel := context.WithTimeout(ctx, promoteTimeout)
			_, err := g.Call(ask, m.Name, promoteKind, nil)
			cancel()
			if err == nil {
				break
			}
			if err.Error() != logged && ctx.Err() == nil {
				logged = err.Error()
				n.log.Info("this server has no vote in the cluster yet", "reason", err)
			}
		}
		if !pause.For(ctx, 200*time.Millisecond) {
			return
		}
	}
	for id := ""; ; {
		var err error
		if id, err = n.store.ClusterID(ctx); err == nil {
			err = errors.Join(g.SetCluster(id), g.UpdateMeta(func(m *gossip.Meta) { m.HasData, m.Expect = true, 0 }))
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		n.log.Warn("cannot advertise this server's cluster id; retrying", "error", err)
		if !pause.For(ctx, time.Second) {
			return
		}
	}
}

// learner reports whether this server's store has no vote yet.
func (n *Node) learner() bool {
	st := n.opened.Load() // nil while it is opened again
	if st == nil {
		return false
	}
	h, ok := st.Health()
	return ok && h.Learner
}
