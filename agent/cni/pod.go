package cni

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/filter"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/southbound/externalids"
)

// This file configures the interface of a pod that joins a network itself.

// checkPodLinkName refuses the names with which a pod's author would get more than a further interface.
func (r *request) checkPodLinkName() error {
	isSpecial := func(c rune) bool { return c <= ' ' || c > '~' || c == '%' } // the kernel replaces %d
	switch {
	case !r.needsAddresses:
	case r.ifName == podLink:
		// Kubernetes would take an address that the team has chosen for the pod's IP.
		return errorf(types.ErrInvalidNetworkConfig, "a network of kvnet cannot be a pod's %s: name it in the annotation k8s.v1.cni.cncf.io/networks, with another interface. "+
			"For Forklift, give the NetworkAttachmentDefinition the annotation forklift.konveyor.io/route", podLink)
	case r.ifName == "all" || r.ifName == "default" || strings.ContainsFunc(r.ifName, isSpecial):
		return errorf(types.ErrInvalidNetworkConfig, "an interface cannot be called %q: choose a name such as net1", r.ifName)
	}
	return nil
}

// preparePod precedes the request, so that a node which cannot isolate the pod takes no address. The interface must be down.
func preparePod(ctx context.Context, db *database, s *sandbox, r *request) error {
	if !r.needsAddresses {
		return nil
	}
	if err := s.isolatePod(r, externalids.IPConfig{}); err != nil {
		return err
	}
	err := s.do(func() error {
		return errors.Join(
			disableIPv6(r.ifName), // until the interface has its MAC, from which the link-local address follows
			setIPv6Setting(r.ifName, "addr_gen_mode", "0"),
			setIPv6Setting(r.ifName, "accept_ra", "0"),
			setIPv6Setting(r.ifName, "accept_dad", "0"),
			setIPv6Setting(r.ifName, "ndisc_notify", "1"),
			enableIPv4Setting(r.ifName, "arp_notify"),
			enableIPv4Setting("all", "arp_ignore"), // or each interface would respond for the addresses of the others
		)
	})
	if err != nil {
		return fmt.Errorf("prepare interface %s: %w", r.ifName, err)
	}
	// The port would stay bound to a sandbox whose DEL has not come.
	earlier := slices.DeleteFunc(db.portsWith(externalids.PodUID, r.pod.uid), func(p switchPort) bool {
		return p.ifName != r.ifName || p.attachment == r.attachment
	})
	return removeAttachments(ctx, db, earlier)
}

func (s *sandbox) isolatePod(r *request, c externalids.IPConfig) error {
	if isPlain := c.Network != "" && len(c.Subnets) == 0; isPlain {
		if err := s.do(func() error { return filter.IsolatePlainPodLink(r.hostName(), r.ifName) }); err != nil {
			return fmt.Errorf("cannot isolate the pod's interface in the plain network %s: %w. The node's kernel needs CONFIG_NFT_FIB_INET", c.Network, err)
		}
		return nil
	}
	var prefixes []netip.Prefix
	for _, subnet := range c.Subnets {
		prefixes = append(prefixes, subnet.Prefix)
	}
	if err := s.do(func() error { return filter.IsolatePodLink(r.hostName(), r.ifName, prefixes) }); err != nil {
		return fmt.Errorf("cannot keep the pod from forwarding between its networks: %w. The node's kernel needs CONFIG_NF_TABLES_INET", err)
	}
	return nil
}

// configurePod applies the leader's response, and returns the subnets in which the interface has an address.
func configurePod(ctx context.Context, db *database, s *sandbox, r *request, link netlink.Link) ([]externalids.Subnet, error) {
	if !r.needsAddresses {
		return nil, nil
	}
	c, err := db.waitIPConfig(ctx, r.attachment)
	if err != nil || c.Network == "" {
		return nil, err
	}
	omitted, err := s.avoidOverlaps(&c)
	if err == nil && len(omitted) > 0 {
		err = db.setExternalID(ctx, r.attachment, externalids.OmittedRoutes, strings.Join(omitted, " "))
	}
	if err != nil {
		return nil, err
	}
	if err := s.isolatePod(r, c); err != nil {
		return nil, err
	}
	if err := setMAC(ctx, db, s, r, link, c.MAC); err != nil {
		return nil, err
	}
	if err := s.pinPodNetwork(); err != nil {
		return nil, fmt.Errorf("route the addresses of %s by source: %w. %s", podLink, err, policyRoutingHint)
	}
	subnets := slices.DeleteFunc(c.Subnets, func(subnet externalids.Subnet) bool { return !subnet.Address.IsValid() })
	for _, subnet := range subnets {
		if err := s.addAddress(ctx, link, subnet); err != nil {
			return nil, fmt.Errorf("give interface %s the address %s: %w", r.ifName, subnet.Address, err)
		}
		if err := s.addRoutes(link, subnet, r.pod.isGuestIn(c.Network)); err != nil {
			return nil, fmt.Errorf("add the routes of %s: %w. %s", subnet.Address, err, policyRoutingHint)
		}
	}
	// Neighbours may know the addresses from an earlier pod. The kernel announces them whenever the MAC is set.
	if err := s.links.LinkSetHardwareAddr(link, link.Attrs().HardwareAddr); err != nil {
		return nil, fmt.Errorf("announce the addresses of interface %s: %w", r.ifName, err)
	}
	return subnets, nil
}

// isGuestIn reports whether a network belongs to another namespace. It goes by the id, which every leader sends.
func (p pod) isGuestIn(network string) bool {
	owner, _, _ := strings.Cut(network, "/")
	return owner != p.namespace && owner != model.ProviderScope
}

func (d *database) waitIPConfig(ctx context.Context, a attachment) (c externalids.IPConfig, err error) {
	missing := errorf(types.ErrTryAgainLater, "the kvnet leader has sent no address for interface %s: "+
		"it must reach this node's OVSDB and switch, and find the pod in Kubernetes; see kvnet check", a.ifName)
	port, err := d.awaitResponse(ctx, a, addressGrace, missing, func(p switchPort) bool { return p.ipResponse != "" })
	if err != nil {
		return c, err
	}
	if c, err = externalids.ParseIPConfig(port.ipResponse); err != nil {
		return c, fmt.Errorf("read the leader's response for interface %s: %w", a.ifName, err)
	}
	if c.Refusal != "" {
		return c, errorf(types.ErrInvalidNetworkConfig, "interface %s: %s", a.ifName, c.Refusal)
	}
	return c, nil
}

func addressOf(subnet externalids.Subnet) *net.IPNet {
	return &net.IPNet{IP: subnet.Address.AsSlice(), Mask: net.CIDRMask(subnet.Prefix.Bits(), subnet.Address.BitLen())}
}

func (s *sandbox) addAddress(ctx context.Context, link netlink.Link, subnet externalids.Subnet) error {
	address := &netlink.Addr{IPNet: addressOf(subnet)}
	if subnet.Address.Is6() {
		address.Flags = unix.IFA_F_NODAD // a Job connects before duplicate address detection would end
		if err := s.do(func() error { return setIPv6Setting(link.Attrs().Name, "disable_ipv6", "0") }); err != nil {
			return err
		}
	}
	if err := s.links.AddrAdd(link, address); err != nil {
		return err
	}
	return s.waitLocal(ctx, subnet.Address)
}

// waitLocal waits until the pod accepts packets for an address. For IPv6 a kernel thread sees to that, a little later.
func (s *sandbox) waitLocal(ctx context.Context, ip netip.Addr) error {
	for {
		routes, err := s.links.RouteGet(ip.AsSlice())
		if len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL {
			return nil
		}
		if !pause.For(ctx, 2*time.Millisecond) {
			return errors.Join(errorf(types.ErrTryAgainLater, "the kernel has not activated it in time"), err)
		}
	}
}

// addToResult lists the addresses and routes of the result's last interface.
func addToResult(result *types100.Result, subnets []externalids.Subnet) {
	for _, subnet := range subnets {
		gateway := subnet.Gateway.AsSlice()
		result.IPs = append(result.IPs, &types100.IPConfig{Interface: new(len(result.Interfaces) - 1), Address: *addressOf(subnet), Gateway: gateway})
		for _, route := range subnet.Routes {
			result.Routes = append(result.Routes, &types.Route{Dst: *netipx.PrefixIPNet(route), GW: gateway})
		}
	}
}

// cleanUpPod removes what outlasts the interface of an attachment. Most sandboxes end with it, so no failure fails DEL.
func cleanUpPod(netns string, a attachment) {
	if veth, err := findVeth(a.hostName()); err != nil || veth != nil {
		return // it must stay isolated
	}
	s, err := openSandbox(netns)
	if err != nil {
		return
	}
	defer s.close()
	if err := errors.Join(s.do(func() error { return filter.RemovePodLink(a.hostName()) }), s.removeSourceRules()); err != nil {
		fmt.Fprintf(os.Stderr, "kvnet: rules of interface %s stay in the pod: %v\n", a.ifName, err)
	}
}
