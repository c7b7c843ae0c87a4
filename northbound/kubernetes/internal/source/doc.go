// Package source keeps what kvnet reads of Kubernetes.
//
// [Kind.Read] parses the JSON of one object into an [Object], without looking at any other. [Informers] put those into a
// [Cache], which publishes immutable snapshots. An [Input] joins one with a snapshot of the store, and is all that a
// decision may read. A [Finding] is what a decision has to say about an object.
//
// A snapshot can tell a [Recorder] what is read through it, and each [Change] names the reads that it concerns.
package source
