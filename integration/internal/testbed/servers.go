package testbed

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/relay"
	"kvnet/integration/server"
	"kvnet/model"
)

// TunnelsOverIPv6 is the servers' flag for that.
const TunnelsOverIPv6 = "--tunnel-family=ipv6"

// Start starts servers together, and waits until all are ready. Their default binary is server.Binary.
func (b *Testbed) Start(ctx context.Context, configs ...server.Config) (err error) {
	for _, c := range configs {
		if c.Binary == "" {
			if c.Binary, err = server.Binary(); err != nil {
				return err
			}
		}
		c.Name = cmp.Or(c.Name, "n1")
		s, err := server.New(c)
		if err != nil {
			return err
		}
		if b.Bare != nil && c.NS == b.Bare.ServerNS {
			s.OpenFlow = "0.0.0.0:6653" // as shipped: switches connect from the management network
		}
		if err := s.Launch(); err != nil {
			return err
		}
		b.Servers = append(b.Servers, s)
	}
	for _, s := range b.Servers {
		if err := s.WaitReady(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return nil
}

// StartRelayed starts one server with its data below dir, and a relay to it.
func (b *Testbed) StartRelayed(ctx context.Context, dir string, c server.Config) error {
	c.Dir = filepath.Join(dir, "server")
	if ovs.InKernel() {
		c.Args = slices.Concat([]string{"--datapath-type=system"}, c.Args)
	}
	if err := b.Start(ctx, c); err != nil {
		return err
	}
	b.Relay = relay.New(b.Servers[0].OpenFlow)
	return nil
}

// OnBare starts servers that create the bridges of a lab, and stop with it at the latest. Members are a cluster, each on
// a machine of its own. With 0 members, one server runs in the lab's ServerNS and serves REST on loopback.
func OnBare(ctx context.Context, l *lab.Bare, c server.Config, members int) (*Testbed, error) {
	b := &Testbed{Flat: l.Flat(), Bare: l}
	c.ManageBridges = true
	if !ovs.InKernel() {
		c.Args = slices.Concat([]string{"--datapath-type=netdev"}, c.Args)
	}
	if l.Tunnels == model.IPv6 {
		c.Args = slices.Concat([]string{TunnelsOverIPv6}, c.Args)
	}
	c.Dir, c.NS, c.Host = filepath.Join(l.Dir, "server"), l.ServerNS, "127.0.0.1"
	configs := []server.Config{c}
	if members > 0 {
		var err error
		if configs, err = addMachines(ctx, l, c, members); err != nil {
			return nil, err
		}
	}
	l.OnClose(b.Stop)
	return b, b.Start(ctx, configs...)
}

// addMachines adds n machines to the management network, and returns the settings of a cluster on them.
func addMachines(ctx context.Context, l *lab.Bare, c server.Config, n int) (configs []server.Config, err error) {
	key := filepath.Join(l.Dir, "gossip.key")
	if err := WriteKey(key); err != nil {
		return nil, err
	}
	var addresses, gossip []string
	for i := range n {
		address := lab.ManagementIP(l.Management, 201+i).String()
		addresses, gossip = append(addresses, address), append(gossip, net.JoinHostPort(address, "7946"))
	}
	args := slices.Concat([]string{"--gossip-preset", "rack"}, c.Args, []string{"--gossip-key-file", key, "--allow-default-accounts"})
	if n > 1 {
		args = append(args, "--bootstrap-expect", fmt.Sprint(n), "--join", strings.Join(gossip, ","))
	}
	for i, address := range addresses {
		c.Name, c.Host, c.HighPriority = fmt.Sprintf("s%d", i+1), address, true
		c.Dir, c.Args = filepath.Join(l.Dir, c.Name), slices.Concat(args, []string{"--advertise", address})
		if c.NS, err = l.AddServer(ctx, c.Name, address); err != nil {
			return nil, err
		}
		configs = append(configs, c)
	}
	return configs, nil
}

// WriteKey creates a file with a random gossip key.
func WriteKey(file string) error {
	var key [32]byte
	if _, err := rand.Read(key[:]); err != nil {
		return fmt.Errorf("make a key: %w", err)
	}
	if err := os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString(key[:])+"\n"), 0o600); err != nil {
		return fmt.Errorf("keep a key: %w", err)
	}
	return nil
}

// Stop stops the servers and the relay, once. It reports unclean exits, and panics and data races in the logs.
func (b *Testbed) Stop() (err error) {
	if b.stopped {
		return nil
	}
	b.stopped = true
	for _, s := range slices.Backward(b.Servers) {
		err = errors.Join(err, s.Stop(), s.CheckLog())
	}
	if b.Relay != nil {
		b.Relay.Close()
	}
	return err
}
