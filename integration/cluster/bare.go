package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// OnBareHosts starts n servers in the management network of a lab of bare hosts, each on a
// machine of its own. They end with the lab.
func OnBareHosts(ctx context.Context, b *lab.Bare, c server.Config, n int) (members []*Member, err error) {
	key := filepath.Join(b.Dir, "gossip.key")
	if err := WriteKey(key); err != nil {
		return nil, err
	}
	var addresses, gossip []string
	for i := range n {
		addresses = append(addresses, fmt.Sprintf("192.0.2.%d", 201+i))
		gossip = append(gossip, addresses[i]+":7946")
	}
	for i, name := range Names(n) {
		own := c
		own.HighPriority = true
		if own.NS, err = b.AddServer(ctx, name, addresses[i]); err != nil {
			return nil, err
		}
		own.Args = slices.Concat(c.Args, []string{
			"--advertise", addresses[i], "--gossip-key-file", key, "--gossip-preset", "rack", "--allow-default-accounts",
		})
		if n > 1 {
			own.Args = append(own.Args, "--bootstrap-expect", fmt.Sprint(n), "--join", strings.Join(gossip, ","))
		}
		if !ovs.InKernel() {
			own.Args = append(own.Args, "--datapath-type=netdev")
		}
		own.Dir, own.Name, own.Host, own.ManageBridges = filepath.Join(b.Dir, name), name, addresses[i], true
		s, err := server.New(own)
		if err != nil {
			return nil, err
		}
		b.OnClose(func() error { return errors.Join(s.Stop(), s.CheckLog()) })
		if err := s.Launch(); err != nil {
			return nil, err
		}
		members = append(members, &Member{Server: s})
	}
	for _, m := range members {
		if err := m.WaitReady(ctx); err != nil {
			return nil, err
		}
	}
	return members, nil
}
