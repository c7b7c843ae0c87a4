// Package dhcp gives VMs their addresses by DHCP, router advertisements and DHCPv6: rules that bring their requests to the
// controller, and the responder that answers them.
//
// A lease is nothing but a view of a port and its network, so any server that leads gives
// the same one, and there is nothing to hand over. Only a declined address is stored, in the port's status.
package dhcp
