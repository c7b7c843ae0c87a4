package cni

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"runtime"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/safchain/ethtool"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// sandbox is the network namespace of a container.
type sandbox struct {
	ns    netns.NsHandle
	links *netlink.Handle
	// features changes offloads. Like links, it holds a socket of the namespace.
	features *ethtool.Ethtool
}

func openSandbox(path string) (*sandbox, error) {
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return nil, errorf(types.ErrInvalidNetNS, "open CNI_NETNS %s: %v", path, err)
	}
	s := &sandbox{ns: ns}
	if err := s.do(s.openSockets); err != nil {
		s.close()
		return nil, errorf(types.ErrInvalidNetNS, "enter CNI_NETNS %s: %v", path, err)
	}
	return s, nil
}

// do runs f in the namespace.
func (s *sandbox) do(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that no other goroutine runs in the namespace
		err := s.enter()
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

// enter moves the calling thread into the namespace.
func (s *sandbox) enter() error {
	host, err := netns.Get()
	if err != nil {
		return err
	}
	defer host.Close()
	if host.Equal(s.ns) {
		return errors.New("it is the host's own namespace")
	}
	return netns.Set(s.ns)
}

func (s *sandbox) openSockets() (err error) {
	if s.links, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return err
	}
	s.features, err = ethtool.NewEthtool()
	return err
}

func (s *sandbox) close() {
	if s.features != nil {
		s.features.Close()
	}
	if s.links != nil {
		s.links.Close()
	}
	_ = s.ns.Close()
}

// veth describes a pair of interfaces.
type veth struct {
	host, container string
	mac             net.HardwareAddr // of the container's end; nil: the kernel chooses
	mtu             int
}

// addVeth creates the veth pair, with both ends down.
func (s *sandbox) addVeth(v veth) error {
	attrs := netlink.NewLinkAttrs()
	// Open vSwitch lowers the MTU of a bridge's internal ports to that of its smallest port.
	attrs.Name, attrs.MTU = v.host, max(v.mtu, defaultMTU)
	pair := netlink.NewVeth(attrs)
	pair.PeerName, pair.PeerNamespace, pair.PeerHardwareAddr, pair.PeerMTU = v.container, netlink.NsFd(s.ns), v.mac, uint32(v.mtu)
	switch err := netlink.LinkAdd(pair); {
	case errors.Is(err, unix.EEXIST):
		return fmt.Errorf("the container has an interface %s already, or the host has %s", v.container, v.host)
	case err != nil:
		return fmt.Errorf("create interface %s: %w", v.container, err)
	}
	return nil
}

// configureVeth brings both ends up, and returns them.
func (s *sandbox) configureVeth(v veth, userspace bool) (host, container netlink.Link, err error) {
	if host, err = netlink.LinkByName(v.host); err != nil {
		return nil, nil, fmt.Errorf("find interface %s: %w", v.host, err)
	}
	if container, err = s.links.LinkByName(v.container); err != nil {
		return nil, nil, fmt.Errorf("find interface %s: %w", v.container, err)
	}
	if err := isolate(host); err != nil {
		return nil, nil, fmt.Errorf("turn IP off on interface %s: %w", v.host, err)
	}
	// The userspace datapath forwards packets as they are, so nobody would fill in their checksums.
	if userspace {
		if err := s.features.Change(v.container, map[string]bool{"tx-checksum-ip-generic": false, "tx-checksum-sctp": false}); err != nil {
			return nil, nil, fmt.Errorf("turn tx checksumming off on interface %s: %w", v.container, err)
		}
	}
	if err := errors.Join(netlink.LinkSetUp(host), s.links.LinkSetUp(container)); err != nil {
		return nil, nil, fmt.Errorf("bring interface %s up: %w", v.container, err)
	}
	return host, container, nil
}

// isolate keeps the host's own IP stack from talking to the container. It sees every frame on the
// userspace datapath, and on the kernel's whenever the interface is not attached.
func isolate(host netlink.Link) error {
	name := host.Attrs().Name
	// No packet passes the reverse path filter of an interface without an address.
	return errors.Join(enableIPv4Setting(name, "rp_filter"), disableIPv6(name), netlink.LinkSetARPOff(host))
}

// enableIPv4Setting turns on a kernel setting of an interface in the namespace of the calling thread.
func enableIPv4Setting(link, setting string) error {
	return os.WriteFile("/proc/sys/net/ipv4/conf/"+link+"/"+setting, []byte("1"), 0)
}

func disableIPv6(link string) error { return setIPv6Setting(link, "disable_ipv6", "1") }

func setIPv6Setting(link, setting, value string) error {
	err := os.WriteFile("/proc/sys/net/ipv6/conf/"+link+"/"+setting, []byte(value), 0)
	if errors.Is(err, fs.ErrNotExist) { // the kernel has no IPv6
		return nil
	}
	return err
}

// findVeth returns the host's end of a veth pair, or nil.
func findVeth(name string) (*netlink.Veth, error) {
	link, err := netlink.LinkByName(name)
	if err != nil && !errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil, fmt.Errorf("find interface %s: %w", name, err)
	}
	veth, _ := link.(*netlink.Veth)
	return veth, nil
}

// removeVeth removes both ends of a veth pair, if it exists.
func removeVeth(name string) error {
	veth, err := findVeth(name)
	if err != nil || veth == nil {
		return err
	}
	if err := netlink.LinkDel(veth); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove interface %s: %w", name, err)
	}
	return nil
}
