package check

import (
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/model/ovsbugs"
	"kvnet/northbound/api"
	"kvnet/southbound/vswitch"
)

// datapathBugs reports what the known bugs of a node's datapath cost or risk. All nodes share each finding.
func (c *checker) datapathBugs(n *model.Node, inventory vswitch.Inventory) {
	sw, status := c.DB.Switch(n.IntegrationDPID()), c.DB.NodeStatus(n.Hostname)
	i := slices.IndexFunc(inventory.Bridges, func(b vswitch.BridgeSettings) bool { return b.DPID == n.IntegrationDPID() })
	if i < 0 || sw == nil || status == nil {
		return
	}
	const (
		upgrade = "use the kernel datapath, or upgrade to " + ovsbugs.UserspaceFixedIn
		accept  = "; --datapath-type=netdev on the servers accepts the risk"
		manual  = "; see docs/reference/open-vswitch.md#known-bugs"
	)
	report := func(check, found, remedy string) {
		c.add(warning, check, "older Open vSwitch", found, remedy+manual).
			affectsObjects(api.LinkTo(model.RefOf(n), fmt.Sprintf("node %s (%s)", n.Hostname, sw.Version)))
	}
	switch {
	case status.Workarounds.DropFragments:
		report("fragments", "IP fragments are dropped, because its userspace datapath can deliver them to another tenant", upgrade+accept)
	case ovsbugs.LeakedFragments(sw.Version, inventory.Bridges[i].Datapath):
		report("fragments", "its userspace datapath can deliver one tenant's IP fragments to another tenant", upgrade)
	}
	if status.Workarounds.NoFTPHelper && c.DB.Policy().UsesHelpers() {
		report("ftp-helper", "FTP's data connections get no helper, because FTP can corrupt the memory of its userspace datapath", upgrade+accept)
	}
}
