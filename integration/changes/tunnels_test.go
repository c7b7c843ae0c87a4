package changes

import (
	"fmt"
	"strings"

	"kvnet/integration/internal/testbed"
	"kvnet/model"
)

// These changes move the tunnels to the other address family.

func (s *site) moveTunnelsTogether(*tenant) string {
	family := s.prepareTunnelMove()
	s.writeNodes(s.Nodes()...)
	s.awaitTunnels()
	return fmt.Sprintf("all nodes get an %s dataIp", family)
}

func (s *site) moveTunnelsInTurn(*tenant) string {
	family, nodes := s.prepareTunnelMove(), s.Nodes()
	s.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, node := range nodes {
		s.writeNodes(node)
		s.awaitTunnelsOf(node)
	}
	s.awaitTunnels()
	return fmt.Sprintf("%v get an %s dataIp", nodes, family)
}

// prepareTunnelMove restarts the server with the flag for the other family, and returns that. Nodes get a dataIp
// of it when they are next written.
func (s *site) prepareTunnelMove() model.Family {
	family := 1 - s.Tunnels
	s.must(testbed.SetTunnelFamily(s.ctx, s.Servers, family))
	s.WaitHealthy(s.ctx)
	s.Tunnels = family
	for _, t := range s.tenants {
		s.touched[t] = true
	}
	return family
}

// awaitTunnels keeps the checks from passing on the former tunnels.
func (s *site) awaitTunnels() {
	for _, node := range s.Nodes() {
		s.awaitTunnelsOf(node)
	}
	s.WaitInstalled(s.ctx)
}

func (s *site) awaitTunnelsOf(node string) {
	s.Eventually("the tunnels of "+node, func() error {
		options, err := s.Node(node).Shell(s.ctx, "ovs-vsctl get interface vxlan options")
		if err == nil && strings.Contains(options, "local_ip") != (s.Tunnels == model.IPv6) {
			err = fmt.Errorf("they have %s", options)
		}
		return err
	})
}
