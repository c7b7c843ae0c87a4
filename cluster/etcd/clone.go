package etcd

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
)

const (
	cloneTimeout  = 2 * time.Second // allows for one lost SYN
	maxMemberList = 1 << 20         // bytes
)

// refuseClone returns an error if another etcd responds at the address that the other members have for this one, which
// does not listen yet. The others would take two servers with one disk's data for one, and so corrupt the original's log.
func refuseClone(ctx context.Context, c Config, name string, members []membership.Member, peers transport.TLSInfo) error {
	i := slices.IndexFunc(members, func(m membership.Member) bool { return memberName(m.Name) == name })
	if len(members) < 2 || i < 0 || len(members[i].PeerURLs) == 0 {
		return nil
	}
	var secure *tls.Config
	if c.secure() {
		var err error
		if secure, err = peers.ClientConfig(); err != nil {
			return fmt.Errorf("read the certificate for other members: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, cloneTimeout)
	defer cancel()
	own := members[i].PeerURLs[0]
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, own+"/members", nil)
	if err != nil {
		return err
	}
	response, err := (&http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil //nolint:nilerr // nobody is there
	}
	defer func() { _ = response.Body.Close() }()
	var present []membership.Member
	isOwn := func(m membership.Member) bool { return m.ID == members[i].ID }
	if json.NewDecoder(io.LimitReader(response.Body, maxMemberList)).Decode(&present) == nil && !slices.ContainsFunc(present, isOwn) {
		return nil // a successor has the address, and the others will say that this member was removed
	}
	return fmt.Errorf("the data is that of member %s, but another server runs at that member's address, %s: if the disk is a clone, "+
		"restore a backup instead, or empty the data directory and join under another name", name, request.URL.Host)
}
