package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvnet/internal/document"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// followsVM reports whether the object is a floating IP with "fixedIp: auto".
func (o object) followsVM() bool {
	return o.kind.Singular == "floating-ip" && isAuto(o.node.Get("fixedIp"))
}

func isAuto(n *document.Node) bool {
	return n != nil && strings.EqualFold(strings.TrimSpace(n.Text), autoAddress)
}

// resolveFixedIP gives a floating IP the address that its VM has behind its router. If that address is yet to be
// allocated, it returns the key of the port instead. stored may be nil.
func resolveFixedIP(f, stored *api.FloatingIP, refs references) (pending string, err error) {
	vm, name := model.Shown(text(f.VMName)), model.Shown(text(f.RouterName))
	r, err := refs.router(text(f.RouterName))
	if err != nil {
		return "", err
	}
	if r == nil {
		if err := refs.checkKept(routers, text(f.RouterName)); err != nil {
			return "", fmt.Errorf("routerName: %w", err)
		}
		return "", fmt.Errorf("fixedIp is auto, but there is no router %q to find VM %q behind%s", name, vm, refs.referenceHint(routers, text(f.RouterName)))
	}
	all, err := refs.portsOf(text(f.VMName), r.Internal)
	if err != nil {
		return "", err
	}
	var found []*api.Port
	for _, p := range all {
		if p.IP == nil || !slices.Contains(r.Internal, text(p.NetworkID)) {
			continue
		}
		if stored != nil && text(stored.FixedIP) == *p.IP { // a second port of the VM moves no floating IP
			f.FixedIP = p.IP
			return "", nil
		}
		found = append(found, p)
	}
	switch {
	case len(found) == 0:
		return "", fmt.Errorf("fixedIp is auto, but VM %q has no port with an ipAddress in an internal network of router %q", vm, name)
	case len(found) > 1:
		return "", fmt.Errorf("fixedIp is auto, but VM %q has %d ports behind router %q: write the address of one", vm, len(found), name)
	case *found[0].IP == autoAddress:
		return found[0].Key(), nil
	}
	f.FixedIP = found[0].IP
	return "", nil
}

// fetchFixedIP completes a floating IP with the address that its port has just been given.
func (s Session) fetchFixedIP(ctx context.Context, c *change) error {
	if c.addressOf == "" {
		return nil
	}
	p, err := client.Ports.Get(ctx, s.Client, c.addressOf)
	if err == nil && (p == nil || p.IP == nil) {
		err = errors.New("the port was deleted or has no address; run the command again")
	}
	if err != nil {
		return fmt.Errorf("read the address of port %s: %w", c.addressOf, err)
	}
	c.body.(*api.FloatingIP).FixedIP = p.IP
	return nil
}
