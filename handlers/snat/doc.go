// Package snat computes how VMs reach the outside with their router's address,
// and how the answers come back. docs/develop/port-map.md has the function for each
// method of ONOS's KubevirtRoutingSnatHandler.
package snat
