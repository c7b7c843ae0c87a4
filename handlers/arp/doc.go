// Package arp holds aliases for the ARP frames of southbound/packet.
package arp
