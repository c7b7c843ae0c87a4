package check

import (
	"kvnet/model"
	"kvnet/model/decide"
)

// gatewayFaults reports what a gateway does not reach of all that routers need. That is a problem if one of
// those routers runs there. Otherwise it only keeps them from failing over.
func (c *checker) gatewayFaults(gateway *model.Node) {
	running, standby := map[string][]string{}, map[string][]string{} // routers by fault
	for r := range c.DB.Routers() {
		routers := standby
		if st := c.DB.RouterStatus(r.Name); st != nil && st.Gateway == gateway.Hostname {
			routers = running
		}
		for _, fault := range decide.GatewayFaults(c.DB, r, gateway) {
			routers[fault.Message] = append(routers[fault.Message], r.Name)
		}
	}
	const remedy = "check the node's dataIp and phyIntfs, their cables, and the VLANs of their ports on the physical switches"
	for fault, routers := range running {
		c.add(problem, "gateway", "node "+gateway.Hostname, fault+"; these routers run there and need that: "+some(routers), remedy)
	}
	for fault, routers := range standby {
		c.add(warning, "gateway", "node "+gateway.Hostname, fault+"; these routers would need that after a failover: "+some(routers), remedy)
	}
}
