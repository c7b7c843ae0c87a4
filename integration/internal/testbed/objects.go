package testbed

import (
	"cmp"
	"fmt"
	"net/netip"

	"kvnet/integration/lab"
	"kvnet/model"
)

// Object is the JSON body of a request. A test may change any field before it sends it.
type Object = map[string]any

// TunnelMTU leaves room for the headers of a tunnel.
const TunnelMTU = 1400

// Network describes a network. Its gateway is host 1 of the CIDR, and its pool starts at host 10.
type Network struct {
	ID, CIDR string
	Type     model.NetworkType // default: FLAT
	Segment  uint32            // the VLAN id or tunnel key
	MTU      int               // default: 1500
	PoolEnd  int               // the last host of the pool; default: 200
}

// External is the network of the lab's external host.
var External = Network{ID: "external", CIDR: "172.16.0.0/24", PoolEnd: 250}

// Address returns the address of a host in the network.
func (n Network) Address(host int) netip.Addr {
	address := netip.MustParsePrefix(n.CIDR).Addr()
	for range host {
		address = address.Next()
	}
	return address
}

// Body returns the body that creates the network.
func (n Network) Body() Object {
	body := Object{
		"networkId": n.ID, "name": n.ID, "type": string(cmp.Or(n.Type, model.NetworkFLAT)), "mtu": cmp.Or(n.MTU, 1500),
		"cidr": n.CIDR, "gatewayIp": n.Address(1).String(), "defaultRoute": true,
		"ipPool": Object{"start": n.Address(10).String(), "end": n.Address(cmp.Or(n.PoolEnd, 200)).String()},
	}
	if n.Segment != 0 {
		body["segmentId"] = fmt.Sprint(n.Segment)
	}
	return body
}

// Bridge returns the bridge that the network's VMs plug into by default.
func (n Network) Bridge() string {
	if n.Type.IsTunnel() {
		return model.TenantBridge(n.Segment)
	}
	return lab.BrInt
}

// Guest returns the settings of a VM in the network.
func (n Network) Guest(name, mac, ip string) lab.HostConfig {
	bits := netip.MustParsePrefix(n.CIDR).Bits()
	c := lab.HostConfig{Name: name, MAC: mac, Address: fmt.Sprint(ip, "/", bits), Gateway: n.Address(1).String(), MTU: n.MTU}
	if n.Type == model.NetworkVLAN {
		c.VLAN = uint16(n.Segment)
	}
	if n.Type.IsTunnel() {
		c.MTU = TunnelMTU
	}
	return c
}

// PortBody returns the body that creates a VM's port. A worker, if given, is named in deviceId.
func PortBody(vmName, network, mac, ip, worker string, securityGroups ...string) Object {
	body := Object{"vmName": vmName, "networkId": network, "macAddress": mac, "ipAddress": ip}
	if worker != "" {
		body["deviceId"] = lab.BridgeDPID(worker, lab.BrInt).String()
	}
	if securityGroups != nil {
		body["securityGroups"] = securityGroups
	}
	return body
}

// RouterBody returns the body that creates a router with SNAT. Its upstream router is the lab's external host.
func RouterBody(name, mac, external, snatIP string, internal ...string) Object {
	return Object{
		"name": name, "mac": mac, "enableSnat": true, "internal": internal,
		"external": Object{"ip": snatIP, "network": external}, "peerRouter": Object{"ip": lab.PeerIP},
	}
}

// GroupBody returns the body that creates a security group. It gives the rules their ids.
func GroupBody(id string, rules ...Object) Object {
	for i, r := range rules {
		r["id"], r["securityGroupId"] = fmt.Sprintf("%s-%d", id, i), id
	}
	return Object{"id": id, "name": id, "rules": append([]Object{}, rules...)}
}

// IdlePorts returns the bodies of 200 ports of a /24 on a worker, for which no VM is plugged in.
func IdlePorts(n Network, worker string) (ports []Object) {
	for i := 30; i < 230; i++ {
		ports = append(ports, PortBody(fmt.Sprint("idle", i), n.ID, fmt.Sprintf("02:1d:1e:00:00:%02x", i), n.Address(i).String(), worker))
	}
	return ports
}

// DenyBody returns the body of a policy that denies a network up to 256 prefixes that no lab uses.
func DenyBody(name, network string, prefixes int) Object {
	var rules []Object
	for i := range prefixes {
		rules = append(rules, Object{"direction": "egress", "remoteIpPrefix": fmt.Sprintf("198.19.%d.0/25", i)})
	}
	return Object{"name": name, "action": "Deny", "priority": 10, "networks": []string{network}, "rules": rules}
}

// PlainBody is the body of a plain VXLAN network with the default MTU.
func PlainBody(id string, segment int) Object {
	return Object{"networkId": id, "name": id, "type": model.NetworkVXLAN, "segmentId": fmt.Sprint(segment), "mtu": 1446, "plain": true}
}

// PlainPortBody is the body of a port without addresses and groups.
func PlainPortBody(vmName, network, mac string) Object {
	return Object{"vmName": vmName, "networkId": network, "macAddress": mac}
}
