// Package onos brings what a running ONOS knows to kvnet: it reads ONOS's objects, compares
// them with kvnet's, and writes those that are missing.
//
// # What is read
//
// A State has ONOS's objects in the JSON that ONOS writes. Most of them come from its REST.
// Nodes and ports, which its REST doesn't tell, come from what its shell prints.
//
// # What is written
//
// A Plan says for each object of ONOS's what becomes of it. What kvnet has already stays, but
// for what a controller decides: the gateway of a router, the MAC of its upstream router, and
// the address of a port. Traffic depends on these, so they are ONOS's.
package onos
