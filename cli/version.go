package cli

import (
	"cmp"
	"context"
	"fmt"

	"kvnet/northbound/client"
)

// Version prints the version of this program, and unless clientOnly that of each server.
func (s Session) Version(ctx context.Context, version string, clientOnly bool) (err error) {
	versions := struct {
		Client  string            `json:"client"`
		Servers map[string]string `json:"servers,omitempty"`
	}{version, map[string]string{}}
	var p page
	p.line("Client: %s", version)
	if !clientOnly {
		members, listErr := client.Members.List(ctx, s.clientWithin(shortTimeout))
		if listErr != nil {
			err = fmt.Errorf("ask the servers: %w", listErr)
		}
		for _, m := range members {
			versions.Servers[m.Name] = m.Version
			p.line("Server %s: %s", m.Name, cmp.Or(m.Version, "unknown"))
		}
	}
	if s.Format.structured() {
		return cmp.Or(s.printValue(versions), err)
	}
	return cmp.Or(s.print(p.String()), err)
}
