package cni

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// leaderTimeout covers an election, and the 5 s that ovs-vswitchd takes to publish a controller's role.
// Only tests change it.
var leaderTimeout = 15 * time.Second

// controlledBridge returns the worker's br-int once a server leads it. Without one a new interface stays
// unbound, and KubeVirt would migrate a running VM to it.
func (d *database) controlledBridge(ctx context.Context) (*ovsdb.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	initial := d.replica.Tables()
	began := time.Now()
	for {
		bridge, err := d.integrationBridge()
		if err != nil {
			return nil, err
		}
		unconfirmed, missing := d.checkLeader(bridge, initial)
		if missing == nil {
			return bridge, nil
		}
		// Behind a socket-level load balancer, every ordinary start waits for the confirmation.
		slotAt := began
		if unconfirmed {
			slotAt = began.Add(switchGrace)
		}
		if err := d.awaitChange(ctx, slotAt, missing); err != nil {
			return nil, err
		}
	}
}

// checkLeader returns an error unless one of kvnet's controllers is the bridge's OpenFlow master. initial is
// what OVSDB held when the command began. unconfirmed says that OVSDB shows a master, but may be outdated.
func (d *database) checkLeader(bridge *ovsdb.Record, initial *ovsdb.Tables) (unconfirmed bool, _ error) {
	cluster, _ := bridge.Key("external_ids", externalids.Cluster)
	connected := false
	for _, id := range ovsdb.Atoms[ovsdb.UUID](bridge, "controller") {
		c := d.replica.Tables().Get(tableController, id)
		if c == nil || !ovsdb.Atom[bool](c, "is_connected") {
			continue
		}
		// During a migration from ONOS the bridge has its controllers too.
		if owner, _ := c.Key("external_ids", externalids.Cluster); owner != cluster {
			continue
		}
		master := ovsdb.Atom[string](c, "role") == "master"
		// A fresh status wins: behind a socket-level load balancer the kernel shows another address.
		if !refreshed(initial.Get(tableController, id), c) && disconnected(ovsdb.Atom[string](c, "target")) {
			unconfirmed = unconfirmed || master
			continue
		}
		if master {
			return false, nil
		}
		connected = true
	}
	if connected {
		return unconfirmed, errorf(types.ErrTryAgainLater, "the kvnet servers that are connected to br-int of this node have no leader: is a majority of the servers running?")
	}
	return unconfirmed, errorf(types.ErrTryAgainLater, "no kvnet server is connected to br-int of this node: are the servers and ovs-vswitchd running?")
}

// refreshed reports whether ovs-vswitchd has published a controller's status between two versions of its row.
func refreshed(before, now *ovsdb.Record) bool {
	if before == nil {
		return true
	}
	a, _ := before.Key("status", "sec_since_connect")
	b, _ := now.Key("status", "sec_since_connect")
	return a != b
}

// disconnected reports whether the host is known to have no TCP connection to a controller's target.
// The kernel knows at once that a server has stopped; OVSDB knows up to 5 s later, and never if
// ovs-vswitchd has died.
func disconnected(target string) bool {
	_, address, _ := strings.Cut(target, ":")
	server, err := netip.ParseAddrPort(address)
	if err != nil {
		return false // a host name
	}
	file := "/proc/thread-self/net/tcp"
	if server.Addr().Is6() {
		file += "6"
	}
	// The table shows an address as 32-bit words in the host's byte order.
	var remote []byte
	for word := range slices.Chunk(server.Addr().AsSlice(), 4) {
		remote = fmt.Appendf(remote, "%08X", binary.NativeEndian.Uint32(word))
	}
	established := fmt.Sprintf(" %s:%04X 01 ", remote, server.Port())

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	table, err := os.Open(file)
	if err != nil {
		return false
	}
	defer table.Close()
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		if strings.Contains(lines.Text(), established) {
			return false
		}
	}
	return lines.Err() == nil
}
