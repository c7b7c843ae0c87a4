// Package isolation checks tenant isolation as a property. It draws tenants with equal addresses in both families,
// sends honest and forged frames from their VMs and from the physical networks through real Open
// vSwitch, and compares where each frame arrives with the prediction of an oracle. It also gives the values
// of VMs and tenants to next holders while their flows go on.
package isolation
