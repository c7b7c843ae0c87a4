package workload

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
)

// checkDHCP gets a lease as a booting guest does, but leaves the interface as it is.
func (p servedPath) checkDHCP(ctx context.Context) error {
	out, err := p.Client.Command(ctx, "busybox", "udhcpc", "-i", "eth0", "-f", "-q", "-n", "-t", "2", "-T", "1", "-s", "/bin/true").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %q", err, out)
	}
	if !strings.Contains(string(out), fmt.Sprintf("lease of %s obtained", p.To.Addr())) {
		return fmt.Errorf("the lease is not for %s: %q", p.To.Addr(), out)
	}
	return nil
}

func (p servedPath) checkDHCPv6(context.Context) error {
	return p.Client.Bind(func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		conn, err := net.ListenUDP("udp6", &net.UDPAddr{Port: dhcpv6.DefaultClientPort})
		if err != nil {
			return err
		}
		defer conn.Close()
		solicit, err := dhcpv6.NewSolicit(eth0.HardwareAddr)
		if err != nil {
			return err
		}
		advertise, err := exchangeDHCPv6(conn, eth0, solicit)
		if err != nil {
			return err
		}
		request, err := dhcpv6.NewRequestFromAdvertise(advertise)
		if err != nil {
			return err
		}
		reply, err := exchangeDHCPv6(conn, eth0, request)
		if err != nil {
			return err
		}
		for _, association := range reply.Options.IANA() {
			if lease := association.Options.OneAddress(); lease != nil && lease.IPv6Addr.Equal(p.To.Addr().AsSlice()) {
				return nil
			}
		}
		return fmt.Errorf("the lease is not for %s: %s", p.To.Addr(), reply.Summary())
	})
}

// exchangeDHCPv6 names the interface by its index, because Go caches names across namespaces.
func exchangeDHCPv6(conn *net.UDPConn, link *net.Interface, request *dhcpv6.Message) (*dhcpv6.Message, error) {
	servers := &net.UDPAddr{IP: dhcpv6.AllDHCPRelayAgentsAndServers, Port: dhcpv6.DefaultServerPort, Zone: strconv.Itoa(link.Index)}
	if err := conn.SetDeadline(time.Now().Add(lateArrival)); err != nil {
		return nil, err
	}
	if _, err := conn.WriteToUDP(request.ToBytes(), servers); err != nil {
		return nil, err
	}
	response := make([]byte, link.MTU)
	n, err := conn.Read(response)
	if err != nil {
		return nil, fmt.Errorf("wait for the response to %s: %w", request.Type(), err)
	}
	return dhcpv6.MessageFromBytes(response[:n])
}
