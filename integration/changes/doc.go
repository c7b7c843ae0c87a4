// Package changes tests that a network stays right while it is changed in use. Guests, conntrack and physical switches remember
// what was true before. After each random change, old guests and old UDP flows must get what new ones get, and trace must agree.
package changes
