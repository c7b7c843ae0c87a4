package node

import (
	"errors"
	"fmt"
	"net"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/hostport"
)

// Config holds the cluster settings. A field without a comment is the flag of
// `kvnet server` with the same name.
type Config struct {
	Name, DataDir string
	// Version and RulesVersion describe this binary to the other members.
	Version      string
	RulesVersion int
	// OldestRulesVersion is the lowest RulesVersion beside which this server runs.
	OldestRulesVersion int
	// Dropped is the member of a SurvivorError before this start, if any.
	Dropped store.Member

	GossipListen, Advertise     string
	Join                        []string
	BootstrapExpect             int
	GossipKeyFile, GossipPreset string
	// GossipGiven says that the gossip was configured, so that a server that
	// can't listen for it must not start.
	GossipGiven bool

	StoreListen                              string
	StorePeerCert, StorePeerKey, StorePeerCA string
	StoreElectionTimeout                     time.Duration

	StoreEndpoints               []string
	StoreCert, StoreKey, StoreCA string
	StoreUser, StorePasswordFile string
}

// maxExpected is the largest number of servers that may found a cluster. More
// members than seven make writes slower and nothing safer.
const maxExpected = 7

// clustered reports whether this server is to found or join a cluster with others.
func (c *Config) clustered() bool { return len(c.Join) > 0 || c.BootstrapExpect > 1 }

// Check refuses settings of the cluster that can't work, in words.
func (c *Config) Check() error {
	switch {
	case c.BootstrapExpect < 0 || c.BootstrapExpect > maxExpected:
		return fmt.Errorf("--bootstrap-expect: must be 1 to %d servers, not %d", maxExpected, c.BootstrapExpect)
	case (c.StorePeerCert == "") != (c.StorePeerKey == "") || (c.StorePeerCert == "") != (c.StorePeerCA == ""):
		return errors.New("--store-peer-cert, --store-peer-key and --store-peer-ca must be set together")
	}
	if _, err := c.externalStore(); err != nil {
		return err
	}
	for _, a := range c.Join {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return fmt.Errorf("--join: %q is not an address of the form HOST:PORT: %w", a, err)
		}
	}
	if c.Advertise != "" {
		if _, _, err := net.SplitHostPort(c.Advertise); err == nil {
			return fmt.Errorf("--advertise: %q has a port; give only the host", c.Advertise)
		}
	}
	if c.GossipKeyFile == "" {
		if err := gossip.CheckKey(c.GossipListen, nil); err != nil {
			return fmt.Errorf("--gossip-listen: %w (--gossip-key-file)", err)
		}
	}
	if len(c.StoreEndpoints) == 0 && !hostport.OnLoopback(c.StoreListen) && c.GossipKeyFile == "" && c.StorePeerCert == "" {
		return fmt.Errorf("--store-listen: other machines reach %s, so the servers must authenticate each other: give them a key with --gossip-key-file, or certificates with --store-peer-cert, --store-peer-key and --store-peer-ca", c.StoreListen)
	}
	if c.clustered() && len(c.StoreEndpoints) == 0 && hostport.OnLoopback(c.StoreListen) && !hostport.OnLoopback(c.GossipListen) {
		return fmt.Errorf("--store-listen: other servers can't reach %s; give an address that they reach, as with --gossip-listen", c.StoreListen)
	}
	return nil
}

// reachable is a listening address as others reach it: with host in place of one
// that stands for all addresses.
func reachable(listen, host string) string {
	h, port, err := net.SplitHostPort(listen)
	if err != nil || !hostport.Unspecified(h) {
		return listen
	}
	return net.JoinHostPort(host, port)
}

// gossipAdvertise is the address by which other servers reach this one's gossip,
// as far as the settings tell.
func (c *Config) gossipAdvertise() string {
	host, port, _ := net.SplitHostPort(c.GossipListen)
	if c.Advertise != "" {
		host = c.Advertise
	}
	return net.JoinHostPort(host, port)
}

// storeAdvertise is the address by which other servers reach the store: the
// advertised host with the store's port, or the store's own address, or, where
// that stands for all addresses, host. Empty: the store's own address.
func (c *Config) storeAdvertise(host string) string {
	h, port, _ := net.SplitHostPort(c.StoreListen)
	switch {
	case c.Advertise != "":
		return net.JoinHostPort(c.Advertise, port)
	case hostport.Unspecified(h) && host != "":
		return net.JoinHostPort(host, port)
	}
	return ""
}
