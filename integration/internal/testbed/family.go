package testbed

import (
	"context"
	"net/http"
	"slices"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// SetTunnelFamily restarts the servers, one at a time, with the flag for a family. That alone moves no tunnel.
func SetTunnelFamily(ctx context.Context, servers []*server.Server, f model.Family) error {
	for _, s := range servers {
		s.Args = slices.DeleteFunc(slices.Clone(s.Args), func(arg string) bool { return arg == TunnelsOverIPv6 })
		if f == model.IPv6 {
			s.Args = append(s.Args, TunnelsOverIPv6)
		}
		if err := s.Stop(); err != nil {
			return err
		}
		if err := s.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Readdress gives some nodes their dataIp of a family, in one request. Later bodies of the lab have that family for all nodes.
func Readdress(ctx context.Context, l *lab.Bare, s *server.Server, f model.Family, nodes ...string) error {
	l.Tunnels = f
	var body lab.NodeBody
	for _, n := range l.NodeBody().Nodes {
		if slices.Contains(nodes, n.Hostname) {
			body.Nodes = append(body.Nodes, n)
		}
	}
	return s.Write(ctx, http.MethodPut, server.NodePath, body)
}
