// Package store keeps what clients want and what the leader has decided in
// etcd, embedded in the process (package etcd) or an external cluster, and feeds
// the tables of model/state from one watch.
//
// # Keys
//
//	/kvnet/v1/<kind>/<id>                    a wanted object
//	/kvnet/v1/status/<kind>/<id>             what the leader has decided about it
//	/kvnet/v1/ref/router/<name>/fip/<id>     floating IP <id> uses router <name>
//	/kvnet/v1/ref/bridge/<device id>         the host that owns the bridge
//	/kvnet/v1/ref/address/<net>/<ip>/<who>   an object has that address in that network
//	/kvnet/v1/ref/address/<net>/router/<who> a router has that network as an internal one
//	/kvnet/v1/ref/address/<net>/             written for a port that gains no other claim there
//	/kvnet/v1/ref/vlan/<id>/<physical network>/<cidr>/<who>
//	                                         a FLAT (id 0) or VLAN network has that subnet
//	/kvnet/v1/ref/segment/<id>/<who>         a tunnel network has that segment id
//	/kvnet/v1/ref/cidr6/<prefix>/<who>       a network was allocated that IPv6 prefix
//	/kvnet/v1/ref/mac/<mac>/<who>            a router has that MAC, or an object an IPv6 address formed from it
//	/kvnet/v1/ref/mac/<mac>/~<space>/<who>   a port has it in its allowedMacs
//	/kvnet/v1/ref/target/<router>/<ip>/<who> a floating IP forwards to that address
//	/kvnet/v1/ref/forwarded/<router>/<ip>/<who>
//	                                         a load balancer has ports at that shared address
//	/kvnet/v1/note/<name>                    what a leader leaves for its successors
//	/kvnet/v1/fence/<server>                 written to end its unanswered writes
//	/kvnet/v1/lock/<number>                  empty; left by v0.11.0, and ignored
//	/kvnet/v1/leader                         the term that is in force
//	/kvnet/v1/keeper                         written with each term whose leader
//	                                         knows all kinds of hold-downs
//	/kvnet/v1/meta                           cluster id, time of creation, epoch
//	/kvnet/v1/ownership                      the epochs by which the cluster knows
//	                                         its switches
//	/kvnet/v1/members/<name>                 the address of a member that was added
//	                                         and has not started yet
//
// Names and ids are escaped into one segment each, so that any text is a legal
// id. The keys under ref/ are written in the same transactions as the objects
// that they are about; they exist so that a transaction can check a condition
// over several objects (a router in use, a bridge of another host).
//
// # Claims
//
// Whether writes make a new duplicate is decided from the tables (package
// model/held), which may lag. So a transaction puts a claim for each value that
// it gains, and requires that no claim of that value, and no object from which
// the value follows, was written after its tables. Otherwise it waits for the
// tables and decides again. Only the revision of a claim counts. One that is
// missing in an old store, or that an older server has left behind, does no harm.
//
// Addresses are claimed by network, not by address space, because a space changes
// with networks and nodes. A transaction watches the address in each network of
// the space, and the keys under ref/vlan/ prove that it knew all those networks.
//
// # Reading one's own write
//
// Every write returns the revision at which it is in force. The snapshot of
// model/state contains it once state.DB.WaitRevision returns for that revision.
//
// # Several servers
//
// The embedded engine is a member of an etcd cluster of one, three or more. A
// cluster is founded by members that start with the same plan (Cluster), or
// grows out of one server: AddLearner, start the new one with the plan that this
// returns, Promote. The data directory remembers the plan; a restart needs none.
// A plan names hosts rather than IP addresses where it can: when names point
// elsewhere nothing has to be changed.
//
// Every server reads from its own copy (the watch and the tables), with or
// without a quorum. Writes, Get, and Linearizable need one.
//
// A cluster that was restored or recovered has another id than the one it comes
// from, in etcd's terms too, so that members of both never mix, and a later
// epoch, so that switches obey it.
//
// # Unknown outcomes
//
// A write that ends with ErrUnavailable may or may not have been carried out,
// as with any store over a network. Whoever repeats it must be ready for
// ErrExists, ErrNotFound or ErrConflict as the trace of the first attempt.
package store
