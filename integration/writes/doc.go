// Package writes is the oracle for writes. Two tenants change their objects at random by REST, by files and by Kubernetes,
// through several servers. A change must be accepted exactly if its result has no new duplicate, which the handlers'
// rules decide, and must change nothing else. KVNET_BINARY names another kvnet to test.
package writes
