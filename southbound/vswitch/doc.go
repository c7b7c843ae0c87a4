// Package vswitch keeps the Open vSwitch of a host as it is wanted (see package
// bridges): it compares the host's database with that and writes the difference in one
// transaction.
//
// There is one Keeper for each host and term of the leader:
//
//	k := vswitch.New(vswitch.Config{Remote: …, Cluster: id, Generation: g, Changed: …})
//	go k.Run(ctx)
//	k.Want(bridges)  // at first, and whenever they change
//
// Changed is told what is known of the host: whether its database answers, and if not,
// why; which bridges and ports can't be as wanted; the host's interfaces, with the VMs
// behind them. To take everything away from a host, want nothing, wait until the host
// is settled and end Run.
//
// # Ownership
//
// Every row that kvnet makes has the cluster's id in external_ids:kvnet, and nothing
// else is ever deleted. Bridges, ports and controllers that exist under a wanted name
// are adopted: they get the mark too, and external_ids:kvnet-adopted says what they held
// before. When they are not wanted any more, they get that back. A bridge with another
// datapath id than the wanted one is somebody else's. So what a host has depends on what
// is wanted now, and not on what was wanted before.
//
// Nothing at all is written to a host whose br-int is somebody else's (foreign.go), or that has
// no datapath for the bridges (datapath.go).
//
// # Uplinks
//
// A bridge of the host is joined by patch ports or by the agent's veth pair, and a device becomes a
// port only if no agent runs or the agent has cleared it (uplink.go). A physical bridge on which the
// host has an address becomes the host's (handover.go).
//
// # The fence
//
// The root row holds the generation of the leader that may write
// (external_ids:kvnet-term). Each transaction begins by waiting for it, so the database
// itself refuses a former leader. A new leader replaces it in a transaction of its own,
// and only by a higher one.
//
// # What Open vSwitch does
//
// It drops all rules of a bridge that gets its first controller or loses its last one;
// passive controllers don't count. Therefore the list of controllers is changed in one
// transaction, and the rules of a bridge that kvnet has not made are read before and put
// back after (preserve.go).
//
// Version 3.1 regards max_backoff only if its configuration changes after a controller is
// connected, and external_ids are not a part of its configuration. Until then a bridge
// may need 8 s to find its controller again. See Keeper.Refresh.
package vswitch
