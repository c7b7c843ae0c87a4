// Package health checks the members of balancers, on the leader.
//
// A check is an ordinary connection, request or ping of a machine that exists for this check only:
// its packets go through the gateway of the members' router, and the answers come back by rules of
// the handler loadbalancer. What the checks show is stored, and that handler leaves out members that
// are DOWN.
package health
