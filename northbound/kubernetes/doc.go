// Package kubernetes makes kvnet's objects from those of Kubernetes, and writes statuses, events and views back.
//
// Pure functions in its internal packages decide. This package queues them, and writes their results:
//
//	subject                        decided by        written by
//	the ports of a VM              internal/vmport   ports.go
//	a kind of kvnet.io, a Service  internal/team     teams.go
//	a Node, an ONOS-style object   internal/legacy   legacy.go
//	a view, a definition           view_*.go         publisher.go
//	kvnet.io/allocated             internal/claim    annotator.go
//	a status                       status*.go        report.go
//
// Each decision reads one snapshot (internal/source). internal/follow records what it reads, and queues its subject
// again when that changes. subject.go says only which subjects exist. It does not matter why one is reconciled, so a
// new leader does what the old one did, and writes nothing where nothing differs.
//
// internal/firewall adds the FirewallPolicies to each port, and orders the writes of a policy and its ports.
//
// swap.go stores objects that ask for each other's values in one transaction.
//
// consent.go ends the peerings of a stored router that outlasts its object, or an edit of it.
//
// A reconciliation returns its findings as an error. journal.go makes events of them, and the subject is retried.
//
// What kvnet has chosen outlives the store by statuses (restore.go, internal/record), a ProviderNetwork by
// internal/reservation, and a backup of Kubernetes by an annotation (internal/claim).
//
// Every stored object names its origin, and what has another origin is left alone. Something is deleted only if the
// list of its kind has arrived, the kind is still defined, and no object asks for it any more.
package kubernetes
