// Package sim simulates the Open vSwitch and the agents of a thousand hosts cheaply enough to share a machine with the servers.
//
// A Switch keeps rules as bytes, and a Host adds OVSDB. They forward no packets and validate nothing: a rule may name
// a missing group or meter, and outlives its deletion, and no rule times out. Tests of correctness use oftest or a real switch.
package sim
