// Package bgp tests kvnet's BGP against Debian's FRR and BIRD, which run in the lab's upstream router. That router has
// no other route to the tenants, so every packet proves one that it has learned.
package bgp
