// Package kubernetes watches Kubernetes and makes kvnet's objects from what it finds:
// networks from NetworkAttachmentDefinitions, ports from virtual machines, nodes, and the
// five kinds that ONOS has added to KubeVirt's. internal/team translates the kinds of kvnet.io and Services.
//
// # What is wanted
//
// One pure function for each kind says what an object of Kubernetes wants (network.go,
// node.go, spec.go, port.go), or why it can't be had.
//
// # How it is brought about
//
// The leader has an informer for each kind, and a queue of what is to be looked at. The
// mirror compares, for one object of kvnet's at a time, what is wanted with what is stored,
// and writes the difference under its term. It is all the same why something is looked at:
// because Kubernetes, a client of REST or the leader has changed. So a new leader does what
// the old one did, and writes nothing where nothing differs.
//
// Kinds whose objects depend on each other are reconciled in teams.go. view.go writes the read-only kinds.
//
// # What kvnet has chosen
//
// It outlives the store by statuses (restore.go, internal/record), a ProviderNetwork by internal/reservation,
// and a backup by an annotation (allocated.go). mac.go makes guests keep their MACs.
//
// # Who owns what
//
// ONOS-style names are global. owner.go decides which object has a name, attach.go which VMs may use a
// network, and identity.go what they may choose for their ports.
//
// Every object that is written names the one of Kubernetes that wants it, its origin. What
// has another origin is left alone. Something is deleted only if the list of its kind has
// arrived, the kind is still defined, and nobody wants it any more.
package kubernetes
