// Package packet builds and parses the Ethernet frames that the controller exchanges with
// switches: ARP, IP and neighbour discovery, with at most one VLAN tag.
package packet
