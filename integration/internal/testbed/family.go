package testbed

import (
	"context"
	"slices"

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
