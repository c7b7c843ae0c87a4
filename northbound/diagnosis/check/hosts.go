package check

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/vswitch"
)

// host checks the settings of a host's bridges and ports.
func (c *checker) host(ctx context.Context, n *model.Node) {
	if !n.HasRole() {
		return
	}
	if c.Inventory == nil {
		c.add(skipped, "hosts", "all nodes", "fail modes, controllers and VLAN tags are not checked, because kvnet does not manage the bridges",
			"if the hosts' OVSDB is reachable: kvnet check --hosts")
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	inventory, err := c.Inventory(ctx, n)
	if err != nil {
		c.add(skipped, "hosts", "node "+n.Hostname, "fail modes, controllers and VLAN tags are not checked: "+err.Error(),
			c.reachOVSDB(n)).causedBy(faultControl.on(n.Hostname), faultOVSDB.on(n.Hostname))
		return
	}
	c.hostSettings(n, inventory)
	for _, i := range inventory.Ports {
		c.plug(n.Hostname, i)
	}
}

// hostSettings checks all of an inventory but its ports.
func (c *checker) hostSettings(n *model.Node, inventory vswitch.Inventory) {
	for _, b := range inventory.Bridges {
		if _, ok := c.bridges[b.DPID]; ok && !leftToHost(inventory, b) {
			c.bridge(n.Hostname, b)
		}
	}
	if inventory.AgentStopped {
		c.stoppedAgent(n)
	}
	if inventory.StaleMegaflows {
		c.add(warning, "megaflows", "Open vSwitch before 3.1.3", "its userspace datapath can keep outdated flows after a change, which stalls their traffic",
			"upgrade it, or run kvnet agent, which purges them; ovs-appctl revalidator/purge ends a stall").affectsObjects(linkToNode(n.Hostname))
	}
	c.datapathBugs(n, inventory)
}

// leftToHost reports whether a bridge is the host's own, and only shares its datapath id with the one that kvnet uses instead.
func leftToHost(inventory vswitch.Inventory, b vswitch.BridgeSettings) bool {
	return slices.ContainsFunc(inventory.Bridges, func(o vswitch.BridgeSettings) bool {
		return o.DPID == b.DPID && o.Name != b.Name && o.Name == bridges.AlternateName(b.Name)
	})
}

func (c *checker) bridge(host string, b vswitch.BridgeSettings) {
	subject := handlers.Bridge{Node: host, Name: b.Name}.String()
	if !b.Secure {
		c.add(problem, "fail-mode", subject, "the bridge is in standalone mode: without a controller it drops its rules and lets everything pass",
			c.onSwitch(host, "ovs-vsctl set-fail-mode %s secure (that empties the bridge until kvnet has written its rules again)", b.Name)).
			about(nodeRef(host))
	}
	if len(b.Controllers) == 0 {
		f := c.add(problem, "controller", subject, "the bridge has no controller", c.onSwitch(host, "ovs-vsctl set-controller %s tcp:SERVER:6653", b.Name)).
			about(nodeRef(host))
		if h := c.DB.Host(host); h != nil && h.Misconfiguration.Cause != "" {
			f.causedBy(faultControl.on(host))
		} else {
			f.establishes(faultNoController.on(host))
		}
	}
	for _, x := range b.Controllers {
		severity := problem
		if c.controls(b.DPID) {
			severity = warning
		}
		// The database may not know yet of a connection that works.
		if x.Connected || severity == warning && (len(b.Controllers) == 1 || x.LastError == "") {
			continue
		}
		c.add(severity, "controller", "controller "+x.Target, strings.TrimSuffix("switches cannot connect to it: "+x.LastError, ": "),
			"check that this server runs and is not overloaded, and that routes and firewalls allow the connection; if the address is wrong, set its --openflow-advertise").
			affectsObjects(linkToNode(host)).causedBy(faultControl.on(host)).
			withEvidence(strings.TrimSuffix(fmt.Sprintf("no connection to %s: %s", x.Target, x.LastError), ": "))
	}
}

// interfaceWithoutPort reports one that the CNI plugin has created.
func (c *checker) interfaceWithoutPort(subject string, i vswitch.Interface) {
	if i.IPRequest.State == model.IPGranted {
		c.add(warning, "plug", subject, fmt.Sprintf("its traffic is dropped, because pod interface %s has lost its port", i.Pod),
			"nothing, if the pod has just ended; else turn attachPods on if it is off, or read the events in kubectl describe pod")
		return
	}
	c.add(warning, "plug", subject, fmt.Sprintf("its traffic is dropped, because no VM's port names it (pod UID and interface %s)", i.ID),
		"nothing, if the VM is starting; else kubectl describe vm shows its events. For a pod without a VM, see kubectl describe pod")
}

// plug checks an interface that is marked as a VM's.
func (c *checker) plug(host string, i vswitch.PortSettings) {
	subject := fmt.Sprintf("interface %s of %s", i.Name, host)
	var ports []*model.Port
	if mac, err := model.ParseMAC(i.AttachedMAC); err != nil {
		if ports = slices.Collect(c.DB.PortsByInterface(i.ID)); len(ports) == 0 && i.Plugin {
			c.interfaceWithoutPort(subject, i.Interface)
		}
	} else if p := c.DB.Port(mac); p != nil {
		ports = append(ports, p)
	} else if _, ours := c.bridges[i.Switch]; ours {
		c.add(warning, "plug", subject, fmt.Sprintf("a VM with MAC %s is plugged in, and no port has that MAC", mac), "create its port, or correct the macAddress: kvnet get ports")
	}
	for _, p := range ports {
		if n := c.DB.Network(p.NetworkID); n != nil {
			c.plugInto(p, n, host, i)
		}
	}
}

func (c *checker) plugInto(p *model.Port, n *model.Network, host string, i vswitch.PortSettings) {
	report := func(check, found, remedy string) {
		c.add(problem, check, fmt.Sprintf("interface %s of %s (%s)", i.Name, host, vmName(p)), found, remedy).
			about(model.RefOf(p)).establishes(fault{kind: faultInterface, object: model.RefOf(p)})
	}
	bridge := n.Bridge()
	tag, _ := handlers.VLANTag(c.DB.View, n.ID)
	retag := c.onSwitch(host, `ovs-vsctl set port %s tag=%d vlan_mode=access; with ovs-cni, put "vlan": %d into the network's definition`, i.Name, tag, tag)
	known, result := handlers.InterfacesKnown(c.DB.View, host), ""
	if known {
		result = ", so the VM's port is not bound to the interface"
	}
	switch {
	case !n.AttachesTo(i.Bridge):
		report("plug", fmt.Sprintf("it is plugged into %s, but network %s is on %s", i.Bridge, n.ID, bridge), "plug the VM into "+bridge+", or correct networkId of its port")
	case !i.Up && p.IsPod():
		report("plug", "its link is down", "recreate the pod, unless it is starting or ending")
	case !i.Up:
		report("plug", "its link is down", "check that the VM runs; "+on(host, "ip link show %s", i.Name))
	case i.Plugin, known && i.Bridge != model.BridgeIntegration: // only NORMAL reads the tag there
	case i.Tag == 0 && tag != 0:
		report("vlan", fmt.Sprintf("the port is in trunk mode, but network %s is VLAN %d%s", n.ID, tag, result), retag)
	case i.Tag != 0 && tag == 0:
		report("vlan", fmt.Sprintf("the port has VLAN tag %d, but network %s has none%s", i.Tag, n.ID, result), c.onSwitch(host, "ovs-vsctl clear port %s tag", i.Name))
	case i.Tag != tag:
		report("vlan", fmt.Sprintf("the port has VLAN tag %d, but network %s is VLAN %d%s", i.Tag, n.ID, tag, result), retag)
	case n.Type == model.NetworkFLAT && !c.DB.Policy().Guarded():
		c.add(warning, "vlan", "network "+n.ID, "its VMs have ports in trunk mode and port security is off, so they can send into every VLAN", c.setServers("guard"))
	}
}
