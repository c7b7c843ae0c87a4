package cni

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"kvnet/agent/host/filter"
	"kvnet/model"
	"kvnet/model/istio"
	"kvnet/southbound/externalids"
)

// Interfaces of a launcher pod.
const (
	// podLink is on the pod network.
	podLink = "eth0"
	// ingressLink forwards from there to the VM.
	ingressLink = "kvnet0"
)

// errNotALauncher says that the leader has corrected what the pod's name suggests. The plugin is not told a pod's owner.
var errNotALauncher = errors.New(externalids.NotALauncher)

func (p pod) hasLauncherName() bool { return strings.HasPrefix(p.name, "virt-launcher-") }

// guestBridge returns the name of the bridge by which KubeVirt will join a pod's interface to the guest.
func guestBridge(ifName string) string { return "k6t-" + strings.TrimPrefix(ifName, "pod") }

// ingress is the attachment whose veth pair forwards to the VM of a. No interface can have its name.
func (a attachment) ingress() attachment {
	a.ifName += "/ingress"
	return a
}

// isolateGuest keeps a guest from using the IP stack of its launcher. A pod inherits forwarding from its host, and
// only a reverse path filter would keep it from routing what the guest sends to the MAC of its bridge.
func (s *sandbox) isolateGuest(r *request) error {
	return s.do(func() error {
		// Otherwise the pod answers ARP requests of the guest for the addresses of its other interfaces.
		if err := enableIPv4Setting("all", "arp_ignore"); err != nil {
			return err
		}
		return filter.IsolateBridge(guestBridge(r.ifName))
	})
}

// addIngress makes the container forward what arrives at its pod address to the switch. It reports false if another
// attachment does that already.
func (s *sandbox) addIngress(r *request, userspace bool) (bool, error) {
	if _, err := s.links.LinkByName(ingressLink); err == nil {
		return false, nil
	}
	if _, err := s.links.LinkByName(podLink); err != nil {
		return false, fmt.Errorf("find the container's interface %s: %w", podLink, err)
	}
	pair := veth{host: r.ingress().hostName(), container: ingressLink, mac: model.ResponderMAC[:], mtu: r.mtu}
	if err := s.addVeth(pair); err != nil {
		return false, err
	}
	err := s.do(func() error {
		rules := filter.Ingress{From: podLink, To: ingressLink, Target: model.ClusterIngressTarget, PodBridge: guestBridge(podLink), PodPorts: istio.SidecarPorts}
		if err := filter.ApplyIngress(rules); err != nil {
			return err
		}
		// The switch does not translate the packet inside an ICMP error, so the guest cannot learn of a smaller MTU.
		// TCP and small datagrams work without this, so the VM must start anyway.
		if err := filter.AllowFragmentation(rules); err != nil {
			fmt.Fprintf(os.Stderr, "kvnet: UDP responses above the pod network's MTU may be lost: %v\n", err)
		}
		if err := errors.Join(enableIPv4Setting(ingressLink, "route_localnet"), filter.ForwardLoopback(rules)); err != nil {
			fmt.Fprintf(os.Stderr, "kvnet: kubectl port-forward does not reach the VM: %v\n", err)
		}
		return errors.Join(disableIPv6(ingressLink), enableIPv4Setting(podLink, "forwarding"), enableIPv4Setting(ingressLink, "forwarding"))
	})
	if err != nil {
		return false, err
	}
	_, link, err := s.configureVeth(pair, userspace)
	if err != nil {
		return false, err
	}
	address := netipx.PrefixIPNet(model.ClusterIngressPrefix)
	address.IP = model.ClusterIngressSource.AsSlice()
	if err := s.links.AddrAdd(link, &netlink.Addr{IPNet: address}); err != nil {
		return false, fmt.Errorf("give interface %s its address: %w", ingressLink, err)
	}
	// The switch replaces the MAC with the VM's.
	neighbour := &netlink.Neigh{
		LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT,
		IP: model.ClusterIngressTarget.AsSlice(), HardwareAddr: net.HardwareAddr(model.ResponderMAC[:]),
	}
	if err := s.links.NeighAdd(neighbour); err != nil {
		return false, fmt.Errorf("add the neighbour of interface %s: %w", ingressLink, err)
	}
	return true, nil
}

// prepareLauncher does what a VM's pod needs besides its interface, and reports whether it has added the cluster ingress.
func (s *sandbox) prepareLauncher(r *request, link netlink.Link, userspace bool) (ingress bool, err error) {
	if r.pod != (pod{}) && !r.isLauncher || r.ifName == podLink {
		return false, nil
	}
	// Most guests work without this, so they must start on a node that lacks nftables for bridges.
	if err := s.do(func() error { return filter.ClampBridgedMSS(r.ifName, link.Attrs().Index, r.mtu) }); err != nil {
		fmt.Fprintf(os.Stderr, "kvnet: TCP may hang if the guest ignores the MTU: %v\n", err)
	}
	if !r.clusterIngress {
		// A node without nftables must go on starting VMs.
		if r.isLauncher {
			if err := s.isolateGuest(r); err != nil {
				fmt.Fprintf(os.Stderr, "kvnet: the guest is not isolated from its pod: %v\n", err)
			}
		}
		return false, nil
	}
	if err = s.isolateGuest(r); err == nil {
		ingress, err = s.addIngress(r, userspace)
	}
	if err != nil {
		return false, fmt.Errorf("clusterIngress: %w", err)
	}
	return ingress, nil
}
