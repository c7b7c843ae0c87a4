package cluster

import (
	"context"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// OnBareHosts starts n servers in the management network of a lab of bare hosts, each on a
// machine of its own. They end with the lab.
func OnBareHosts(ctx context.Context, b *lab.Bare, c server.Config, n int) (members []*Member, err error) {
	if n < 1 {
		return nil, nil
	}
	bed, err := testbed.OnBare(ctx, b, c, n)
	if err != nil {
		return nil, err
	}
	for _, s := range bed.Servers {
		members = append(members, &Member{Server: s})
	}
	return members, nil
}
