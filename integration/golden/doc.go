// Package golden replays recordings of ONOS against a kvnet server and real switches, and compares
// the rules of SNAT and load balancers after each step. Packet tests cover the other handlers.
//
// A scenario is a folder with input.json, the steps, and expected-flows.txt, what the switches held
// after each step under ONOS. Each intended difference is declared in deviations.go or rewrite.go,
// and has a row in docs/develop/onos-differences.md.
package golden
