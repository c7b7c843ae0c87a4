// Package explain tells in words what becomes of a packet and of its answer.
//
// Package trace computes the way through the rules. This one knows what surrounds them: who
// sends, where ports lead, and what a drop means.
package explain
