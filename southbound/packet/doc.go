// Package packet builds and parses the Ethernet frames that the controller exchanges with
// switches: ARP and IPv4, with at most one VLAN tag.
package packet
