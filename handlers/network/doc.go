// Package network attaches routers to their internal networks. It classifies on the gateway, so that a
// router gets frames only from these networks, and it answers ARP and pings for their gateway addresses:
// on the gateway for FLAT and VLAN networks, and on the workers for tunnel networks.
package network
