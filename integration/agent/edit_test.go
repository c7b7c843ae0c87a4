package agent

import (
	"net/http"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

func TestAddingAnUplinkLosesNoPacket(t *testing.T) {
	testenv.Alone(t)
	for name, config := range map[string]lab.BareConfig{
		"dedicated gateway": {Gateways: 1, Workers: 2},
		"combined nodes":    {Workers: 2, Combined: 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, config, 1, agentListen, tlsOnly)
			for _, node := range s.Nodes() {
				harness.UseStaticTunnelRoutes(s.Ctx, t, s.Node(node))
			}
			s.StartAgentsOn(s.Nodes())
			s.waitComplete(s.Nodes()...)
			red := s.addTenant(1)
			s.addRouter(red)
			s.WaitInstalled(s.Ctx)
			requireNoLoss := s.startTraffic(red)

			body := s.NodeBody()
			for i := range body.Nodes {
				n := &body.Nodes[i]
				uplink := n.PhysIntfs[0]
				uplink.Network, uplink.Intf = model.NodeEgress, model.NodeEgress
				uplink.PhysBridge = lab.BridgeDPID(n.Hostname, model.NodeEgress).String()
				n.PhysIntfs = append(n.PhysIntfs, uplink)
			}
			s.Must(s.Ctx, http.MethodPut, server.NodePath, body)
			// As in a rollout, the uplink is missing until the agents have their flag.
			for _, node := range s.Nodes() {
				s.waitReason(node, "--node-egress")
			}
			s.NoError(probe.Ping(s.Within(timeout), red.vm2.NS, internet))
			for _, node := range s.Nodes() {
				s.Agents[node].Kill()
			}
			s.StartAgentsOn(s.Nodes(), "--node-egress")
			s.waitComplete(s.Nodes()...)
			s.WaitInstalled(s.Ctx)
			requireNoLoss()
		})
	}
}

func TestAnEditThatBreaksAnUplinkMovesItsRouters(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2, Combined: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.addRouter(red)
	router, err := s.Router(s.Ctx, "router")
	s.NoError(err)

	s.putNodes(http.MethodPut, "external", map[string]string{router.Gateway: "typo"}, false)
	s.waitReason(router.Gateway, "does not exist")
	s.WaitOutput(router.Gateway, "ovs-vsctl port-to-br "+lab.IntfExternal+" || echo detached", "detached")
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, internet))
}
