package etcd

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/internal/pause"
)

// Member is a server that keeps a copy of the embedded store.
type Member struct {
	// ID is etcd's. A server that joins again under the same name has another.
	ID      uint64
	Name    string
	Address string // host:port
	// Learner says that it receives everything but doesn't vote yet.
	Learner bool
	// Started says that it has been in touch once.
	Started bool
	// Leader says that etcd's leader runs on it. It has nothing to do with the
	// term.
	Leader bool
}

// Members lists the members. One that has never started has no name yet.
func (e *Server) Members(ctx context.Context, opts ...clientv3.OpOption) ([]Member, error) {
	list, err := e.client.MemberList(ctx, opts...)
	if err != nil {
		return nil, Classify(err)
	}
	leader := e.etcd.Server.Lead()
	var out []Member
	for _, m := range list.Members {
		addr, err := addressOf(m.PeerURLs)
		if err != nil {
			return nil, err
		}
		out = append(out, Member{ID: m.ID, Name: memberName(m.Name), Address: addr, Learner: m.IsLearner, Started: m.Name != "", Leader: m.ID == leader})
	}
	return out, nil
}

// Bounds of the backoff between attempts to announce a new address.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// announceAddress tells the others where this member is now, if that isn't what
// they know. It ends when they do.
func (e *Server) announceAddress(ctx context.Context) {
	server := e.etcd.Server
	want := e.etcd.Config().AdvertisePeerUrls[0]
	if want.Port() == "0" {
		return // any free port: for one member alone
	}
	select {
	case <-ctx.Done():
		return
	case <-server.ReadyNotify():
	}
	own := server.MemberID()
	if m := server.Cluster().Member(own); m == nil || slices.Equal(m.PeerURLs, []string{want.String()}) {
		return
	}
	for wait := minBackoff; ; wait = min(2*wait, maxBackoff) {
		err := func() error {
			ctx, cancel := context.WithTimeout(ctx, e.c.OpTimeout)
			defer cancel()
			list, err := e.client.MemberList(ctx)
			if err != nil {
				return err
			}
			i := slices.IndexFunc(list.Members, func(m *pb.Member) bool { return m.ID == uint64(own) })
			if i < 0 || slices.Equal(list.Members[i].PeerURLs, []string{want.String()}) {
				return nil
			}
			_, err = e.client.MemberUpdate(ctx, uint64(own), []string{want.String()})
			if err == nil {
				e.log.Info("advertised the new address to the other members", "address", want.Host, "before", list.Members[i].PeerURLs)
			}
			return err
		}()
		if err == nil || ctx.Err() != nil {
			return
		}
		if wait >= maxBackoff {
			e.log.Warn("cannot advertise this member's address; retrying", "address", want.Host, "err", err)
		}
		if !pause.For(ctx, wait) {
			return
		}
	}
}
