// Package uplinks prepares the host's interfaces for the bridges, and reports their state.
package uplinks

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"kvnet/agent/duty"
	"kvnet/agent/host/ovs"
	"kvnet/agent/host/uplink"
	"kvnet/agentapi"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Task includes the report, for which a gateway's failover waits.
var Task = duty.Task{Name: "uplinks", Goal: "prepare the uplinks"}

// Duty owns the veth pairs to Linux bridges, and the nftables table bridge kvnet.
type Duty struct {
	env   duty.Env
	flaps flaps
}

// New returns the duty.
func New(env duty.Env) *Duty { return &Duty{env: env, flaps: flaps{}} }

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{
		Tasks:    []duty.Task{Task},
		Keys:     []string{externalids.AgentUplinks, externalids.AgentAddressed, externalids.AgentMACs},
		Protects: true,
	}
}

// Apply leaves it to the preflight checks to report a database that may not be used.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	s := in.Settings
	if s == nil || in.OVSDB.Err != nil {
		return Task.Result(nil)
	}
	host, err := uplink.ReadHost(uplink.SwitchOf(in.OVSDB.Tables))
	if err != nil {
		return Task.Result(err)
	}
	reports, err := host.Prepare(s.Uplinks)
	result := Task.Result(err)
	result.Problems = d.flaps.record(host.Raised(), time.Now())
	result.Operations = d.rescueOperations(in.OVSDB.Tables, host.CutsOff, s)
	result.Report = map[string]string{externalids.AgentUplinks: "", externalids.AgentAddressed: "", externalids.AgentMACs: ""}
	if s.ManagementIP.IsValid() {
		result.Report[externalids.AgentUplinks] = reports.Encode()
		result.Report[externalids.AgentAddressed] = strings.Join(host.Addressed(), " ")
		result.Report[externalids.AgentMACs] = strings.Join(host.MACs(s.Uplinks, s.ManagementIP, s.DataIP), " ")
	}
	return result
}

// rescueOperations take an uplink out of its bridge if the management address has come to it, as
// when NICs swap their names. The leader cannot, because it no longer reaches the host.
func (d *Duty) rescueOperations(tables *ovsdb.Tables, cutsOff func(string, netip.Addr) bool, s *agentapi.Settings) (ops []ovsdb.Operation) {
	for _, name := range s.Uplinks {
		if !cutsOff(name, s.ManagementIP) {
			continue
		}
		for port := range tables.All(ovs.TablePort) {
			if ovsdb.Atom[string](port, "name") == name && port.HasExternalID(externalids.Cluster) && !port.HasExternalID(externalids.Adopted) {
				d.env.Log.Warn("detaching an uplink that has the management address", "uplink", name)
				ops = append(ops, ovs.DeletePort(port))
			}
		}
	}
	return ops
}

// Run wakes the loop when an interface or an address changes.
func (d *Duty) Run(ctx context.Context, wake func()) {
	if err := watchLinks(ctx, wake); err != nil {
		d.env.Log.Warn("cannot watch links, so a lost carrier is detected late", "within", duty.Interval, "error", err)
	}
}

func watchLinks(ctx context.Context, wake func()) error {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, socket.Close)()
	for {
		switch _, _, err := socket.Receive(); {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the socket was closed for this
		case err != nil && !errors.Is(err, unix.ENOBUFS): // lost events are a change too
			return err
		}
		wake()
	}
}

// Cleanup implements duty.Duty.
func (*Duty) Cleanup(_ context.Context, removed func(string)) error {
	host, err := uplink.ReadHost(uplink.Switch{})
	if err != nil {
		return err
	}
	names, err := host.RemoveVeths(nil)
	for _, name := range names {
		removed("the veth pair " + name)
	}
	if err != nil {
		return err
	}
	existed, err := uplink.RemoveTable()
	if existed {
		removed("the nftables table bridge kvnet")
	}
	return err
}
