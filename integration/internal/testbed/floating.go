package testbed

import (
	"context"
	"fmt"
	"slices"

	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// CheckFloatingNetwork returns an error unless some nodes translate their VMs' floating IPs in an external network.
func CheckFloatingNetwork(ctx context.Context, s *server.Server, network string, hostnames ...string) error {
	var list struct{ Nodes []api.Node }
	if err := s.Read(ctx, server.NodePath, &list); err != nil {
		return err
	}
	for _, hostname := range hostnames {
		fit := func(n api.Node) bool { return *n.Hostname == hostname && slices.Contains(n.FloatingNetworks, network) }
		if !slices.ContainsFunc(list.Nodes, fit) {
			return fmt.Errorf("node %s lacks %s in floatingNetworks", hostname, network)
		}
	}
	return nil
}
