package check

import (
	"fmt"
	"net/netip"
	"strings"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/southbound/externalids"
)

const checkEncryption = "encryption"

// encryption reports what keeps the cluster from the next step of tunnel encryption, and the nodes that have not followed it.
func (c *checker) encryption() {
	cluster := c.DB.Policy().TunnelEncryption()
	if cluster.Enabled {
		c.unencryptableNetworks()
		c.fragmentedNetworks()
	}
	if c.only != nil && c.only.Kind() != model.KindNode {
		return
	}
	names := map[netip.Addr]string{}
	for n := range c.DB.Nodes() {
		names[n.DataIP] = n.Hostname
	}
	for n, reported := range decide.EncryptionPeers(c.DB.View) {
		if cluster.Enabled && reported.Step < cluster.Step || !cluster.Enabled && reported.Step > cluster.Step {
			c.lateNode(n, cluster, names).affects(effectOfLateNode(n, cluster))
		}
	}
}

func (c *checker) unencryptableNetworks() {
	for n := range c.wantedNetworks() {
		if n.HasUnencryptableTunnel() {
			c.addFor(problem, checkEncryption, model.RefOf(n), fmt.Sprintf("%s cannot be encrypted", n.Type),
				"move its VMs to a VXLAN or GENEVE network, and delete it").affects("the encryption of all tunnels")
		}
	}
}

// fragmentedNetworks warns under the check mtu, because a finding of checkEncryption means that tunnels are not protected.
func (c *checker) fragmentedNetworks() {
	plaintext, known := defaults.MaxTunnelMTU(c.DB.View)
	if !known || c.only != nil {
		return
	}
	fitting := defaults.UnfragmentedMTU(plaintext, c.DB.TunnelFamily())
	needed := 0
	anyPlain := false
	var networks []string
	for n := range c.DB.Networks() {
		if n.Type.IsTunnel() && !n.HasUnencryptableTunnel() && n.TaggedMTU() > fitting {
			anyPlain = anyPlain || n.Plain
			networks = append(networks, nameForMTU(n))
			needed = max(needed, defaults.EncryptedLength(int(n.TaggedMTU())+c.overhead(n.Type), c.DB.TunnelFamily()))
		}
	}
	if len(networks) == 0 {
		return
	}
	remedy := fmt.Sprintf("raise the MTU between the nodes to %d, or lower the networks' mtu to %d", needed, fitting)
	if fitting < defaults.MinIPv6MTU {
		remedy += ", which is too small for IPv6"
	}
	if anyPlain {
		remedy += fmt.Sprintf("; a plain network needs %d", fitting-model.VLANTagLength)
	}
	remedy += "; running VMs keep their MTU until they restart"
	c.add(warning, "mtu", "tunnels", "full-size packets need fragments with WireGuard's headers, so congestion can stop all such packets to a node for 30 s", remedy).
		affects(networks...)
}

func effectOfLateNode(n *model.Node, cluster model.Encryption) string {
	if cluster.Step == cluster.Goal() {
		return "the tunnels of " + n.Hostname
	}
	return fmt.Sprintf("the encryption of all tunnels, which stays at the step %s", cluster.Step)
}

// lateNode says why a node has not reached the cluster's step. names has the nodes by dataIp.
func (c *checker) lateNode(n *model.Node, cluster model.Encryption, names map[netip.Addr]string) *finding {
	add := func(cause, remedy string) *finding {
		found := fmt.Sprintf("it has not reached the step %s of tunnel encryption, because %s", cluster.Step, cause)
		return c.addFor(problem, checkEncryption, model.RefOf(n), found, remedy).
			establishes(faultEncryptionStep.on(n.Hostname)).causedBy(faultEncryption.on(n.Hostname))
	}
	const sameFlag = "give all servers the same --encrypt-tunnels"
	h := c.DB.Host(n.Hostname)
	switch {
	case h == nil || !h.Managed:
		return add("the leader cannot use its OVSDB", "start the node and its agent, or delete the node").causedBy(faultControl.on(n.Hostname)).
			withEvidence(fmt.Sprintf("it has not reached the step %s of tunnel encryption", cluster.Step))
	case h.Agent.Version == "":
		return add("it has no agent", "run kvnet agent there: docs/reference/agent.md#setup")
	case h.Agent.Encryption.PublicKey == "":
		return add("its agent reports no key", "start the agent, and "+sameFlag)
	case len(h.Agent.Encryption.Unreachable) == 0 || cluster.ProbeMTU == 0:
		return add("its agent has yet to apply it", "if this lasts, check that the agent runs and reaches a server, and "+sameFlag)
	}
	var peers []string
	var causes []fault
	for _, address := range h.Agent.Encryption.Unreachable {
		name, exists := names[address]
		if !exists {
			peers = append(peers, address.String())
			continue
		}
		peers = append(peers, name)
		causes = append(causes, faultEncryption.on(name), faultControl.on(name))
		if isWorseOff(c.DB.Host(name), h) {
			causes = append(causes, faultEncryptionStep.on(name))
		}
	}
	remedy := fmt.Sprintf("check that their agents run, and that the switches between the nodes take the MTU of their NICs; "+
		"if firewalls admit only the dataIp, make it the src of the routes to other nodes; "+
		"allow UDP port %d and IP fragments between the nodes, and the tunnel ports on the interface kvnet-wg", cluster.Port)
	return add("no encrypted probe arrives from "+some(peers), remedy+c.firewallCommands([]string{n.Hostname})).causedBy(causes...)
}

// isWorseOff reports whether the probes between two hosts are more likely lost because of the first, which may be nil.
func isWorseOff(h, other *model.Host) bool {
	return h == nil || !h.Managed || h.Agent.Encryption.PublicKey == "" || len(h.Agent.Encryption.Unreachable) > len(other.Agent.Encryption.Unreachable)
}

// encryptionFailure adds the finding for an agent's problem if that is about encryption, and reports whether it is.
func (c *checker) encryptionFailure(n *model.Node, text string) bool {
	if !strings.Contains(text, "can't "+externalids.EncryptionGoal+":") {
		return false
	}
	found, remedy, ok := strings.Cut(text, "; ")
	if !ok {
		remedy = "read the agent's log: docs/tasks/diagnose.md#read-the-logs"
	}
	c.addFor(problem, checkEncryption, model.RefOf(n), found, remedy).establishes(faultEncryption.on(n.Hostname))
	return true
}
