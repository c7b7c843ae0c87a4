package check

import (
	"context"
	"fmt"

	"kvnet/internal/ovsbugs"
	"kvnet/southbound/vswitch"
)

// leakedFragments warns of a host with ovsbugs.LeakedFragments. It asks the running switch for its version, because only
// ovs-ctl writes one into the database. A host whose bridges do not respond has other findings.
func (c *checker) leakedFragments(ctx context.Context, host string, inventory vswitch.Inventory) {
	for _, b := range inventory.Bridges {
		session := c.Session(b.DPID)
		if session == nil || leftToHost(inventory, b) {
			continue
		}
		description, err := session.Description(ctx)
		if err != nil {
			continue
		}
		if ovsbugs.LeakedFragments(description.Software, b.Datapath) { // all nodes share the finding
			c.add(warning, "fragments", "older Open vSwitch", "its userspace datapath can deliver one tenant's IP fragments to another tenant",
				"use the kernel datapath, or upgrade to "+ovsbugs.LeakedFragmentsFixedIn+"; see docs/reference/open-vswitch.md#known-bugs").
				affects(fmt.Sprintf("node %s (%s)", host, description.Software))
		}
		return // kvnet's bridges on a host have one datapath
	}
}
