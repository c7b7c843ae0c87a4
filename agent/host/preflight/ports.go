package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

const dialTimeout = 5 * time.Second

// ovsdbPort checks that the port is free before the agent has opened it, and that ovsdb-server listens afterwards.
func (h Host) ovsdbPort() Result {
	port := h.Settings.OVSDBPort
	address := netip.AddrPortFrom(cmp.Or(h.Settings.ManagementIP, netip.IPv4Unspecified()).Unmap(), port)
	manager := h.Switch.manager(port)
	bound := false
	if manager != nil {
		_, bound = manager.Key("status", "bound_port")
	}
	allow := h.Firewalls.AllowAll(address)
	switch err := tryBind(address); {
	case manager != nil && h.Switch.ManagerIsNew && !errors.Is(err, unix.EADDRNOTAVAIL):
		return Result{CheckOVSDBPort, Unknown, fmt.Sprintf("ovsdb-server has yet to report on TCP port %d", port), ""}
	case errors.Is(err, unix.EADDRINUSE) && bound && allow != "" && !ovsdb.Atom[bool](manager, "is_connected"):
		return Result{CheckOVSDBPort, Failed, fmt.Sprintf("no server connects to TCP port %d, and the host has a firewall", port), allow}
	case errors.Is(err, unix.EADDRINUSE) && bound:
		return Result{CheckOVSDBPort, OK, fmt.Sprintf("ovsdb-server listens on TCP port %d", port), ""}
	case errors.Is(err, unix.EADDRINUSE) && h.Switch.Tables != nil:
		return Result{CheckOVSDBPort, Failed, fmt.Sprintf("TCP port %d is in use, and not by the agent's OVSDB manager", port),
			fmt.Sprintf("stop what `ss -ltnp sport = :%d` shows, or change the servers' --agent-ovsdb-port", port)}
	case errors.Is(err, unix.EADDRNOTAVAIL):
		return Result{CheckOVSDBPort, Failed, fmt.Sprintf("the host does not have the address %s", address.Addr()), "correct the node's managementIp, unless this host is a copy of the node and needs its own join token"}
	case err != nil:
		return Result{CheckOVSDBPort, Unknown, fmt.Sprintf("%s: %v", address, err), ""}
	case manager == nil:
		return Result{CheckOVSDBPort, OK, fmt.Sprintf("TCP port %d is free", port), ""}
	}
	remedy := "start it with --remote=db:Open_vSwitch,Open_vSwitch,manager_options, as ovs-ctl does, and see its log"
	if h.mayEnforceSELinux() {
		remedy = fmt.Sprintf("under SELinux, run: semanage port -a -t openvswitch_port_t -p tcp %d; otherwise %s", port, remedy)
	}
	return Result{CheckOVSDBPort, Failed, fmt.Sprintf("ovsdb-server does not listen on TCP port %d, although it has that manager", port), remedy}
}

// tryBind binds a TCP socket and closes it. It does not listen, so it cannot keep ovsdb-server from the port.
func tryBind(address netip.AddrPort) error {
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: int(address.Port()), Addr: address.Addr().As16()})
	if address.Addr().Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Port: int(address.Port()), Addr: address.Addr().As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return unix.Bind(fd, to)
}

// ForeignTunnelPort returns the UDP port of a tunnel device that Open vSwitch did not create, or 0.
func ForeignTunnelPort(link netlink.Link) int {
	if name := link.Attrs().Name; strings.HasPrefix(name, "vxlan_sys_") || strings.HasPrefix(name, "genev_sys_") {
		return 0
	}
	switch tunnel := link.(type) {
	case *netlink.Vxlan:
		return tunnel.Port
	case *netlink.Geneve:
		return int(tunnel.Dport)
	}
	return 0
}

// TunnelPorts returns the UDP ports of the tunnels that the switch has.
func (s *Switch) TunnelPorts() (ports []uint16) {
	for _, kind := range []string{"vxlan", "geneve"} {
		if tunnel := s.tunnel(kind); tunnel != nil {
			option, _ := tunnel.Key("options", "dst_port")
			port, _ := strconv.ParseUint(option, 10, 16) // 0 without the option
			ports = append(ports, cmp.Or(uint16(port), bridges.UDPPorts{}.Of(kind)))
		}
	}
	return ports
}

// tunnelPorts looks for devices, such as the pod network's, that have the UDP port of VXLAN or Geneve.
func (h Host) tunnelPorts() (results Results) {
	links, err := netlink.LinkList()
	if err != nil {
		return Results{{CheckTunnelPorts, Unknown, "list the interfaces: " + err.Error(), ""}}
	}
	kinds := []string{"vxlan", "geneve"} // the order of the settings
	var ports []string
	for i, number := range h.Settings.TunnelUDPPorts[:min(len(kinds), len(h.Settings.TunnelUDPPorts))] {
		port, tunnel := strconv.Itoa(int(number)), h.Switch.tunnel(kinds[i])
		if tunnel != nil {
			chosen, _ := tunnel.Key("options", "dst_port") // may be the administrator's
			port = cmp.Or(chosen, port)
		}
		ports = append(ports, port)
		if at := slices.IndexFunc(links, func(l netlink.Link) bool { return strconv.Itoa(ForeignTunnelPort(l)) == port }); at >= 0 {
			results = append(results, Result{CheckTunnelPorts, failedIf(tunnel != nil),
				fmt.Sprintf("UDP port %s is taken by the host's device %s, so %s networks cannot use it", port, links[at].Attrs().Name, strings.ToUpper(kinds[i])),
				fmt.Sprintf("a new cluster chooses another by itself; in others, set the servers' --%s-port", kinds[i])})
		}
	}
	if len(results) == 0 {
		return Results{{CheckTunnelPorts, OK, "no other tunnel device has UDP port " + strings.Join(ports, " or "), ""}}
	}
	return results
}

// dialServers connects to each server. One that is reachable is enough.
func dialServers(ctx context.Context, servers []string) Results {
	errs := make([]error, len(servers))
	var dials sync.WaitGroup
	for i, server := range servers {
		dials.Go(func() {
			var conn net.Conn
			if conn, errs[i] = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", server); errs[i] == nil {
				conn.Close()
			}
		})
	}
	dials.Wait()
	results := make(Results, len(servers))
	for i, err := range errs {
		results[i] = Result{CheckServers, OK, servers[i] + " is reachable", ""}
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err
		}
		if err != nil {
			results[i] = Result{CheckServers, failedIf(!slices.Contains(errs, nil)), fmt.Sprintf("%s is not reachable: %v", servers[i], err),
				"start the server with --agent-listen, and open that port in the firewalls"}
		}
	}
	return results
}
