package agent

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/firewall"
	"kvnet/cmd/internal/host/preflight"
	"kvnet/cmd/internal/localswitch"
	"kvnet/internal/externalids"
	"kvnet/internal/pki"
)

// Keys of the host report, in the external_ids of the table Open_vSwitch. keyAgent is the prefix
// of all others, and also marks the agent's rows in the tables Manager and SSL.
const (
	keyAgent          = externalids.Agent
	keyProblems       = externalids.AgentProblems
	keyCertExpiry     = externalids.AgentCertExpiry
	keyKernelDatapath = externalids.AgentKernelDatapath
	keyUDPPorts       = externalids.AgentUDPPorts
	keyMTU            = externalids.AgentMTU
	keyDataInterface  = externalids.AgentDataInterface
	keyConntrack      = externalids.AgentConntrack
)

const maxProblems = 8

// report returns what only the host knows. Values are coarse, because each change is a write
// to the database and wakes the leader.
func (a *agent) report(creds *credentials, s *agentapi.Settings) map[string]string {
	report := map[string]string{
		keyAgent:          a.c.Version,
		keyCertExpiry:     creds.Leaf.NotAfter.UTC().Format(time.RFC3339),
		keyKernelDatapath: strconv.FormatBool(a.kernelDatapath),
		keyConntrack:      strconv.FormatUint(a.conntrack.percent/10*10, 10),
	}
	report[externalids.AgentSwitchVersion] = localswitch.Version(a.c.OVSRunDir)
	report[externalids.AgentNode] = pki.IdentityOf(creds.Leaf).Node
	report[externalids.AgentLocks] = "true"
	report[externalids.AgentLogs] = "true"
	if a.megaflows.affected {
		report[externalids.AgentPurges] = "true"
	}
	if a.c.Capture {
		report[externalids.AgentCapturePort] = strconv.Itoa(int(a.c.CapturePort))
		if s.ManagementIP.Unmap().Is4() {
			report[externalids.AgentAllowCapture] = a.inputFirewalls.Allow(firewall.Anywhere, firewall.TCP, a.c.CapturePort)
		}
	}
	links, err := a.reportLinks(s)
	a.status.record(taskReport, err)
	if err == nil {
		a.links = links
	}
	maps.Copy(report, a.links)
	problems := append(a.status.problems(), a.conntrack.problems...)
	report[keyProblems] = strings.Join(problems[:min(len(problems), maxProblems)], "\n")
	maps.DeleteFunc(report, func(_, value string) bool { return value == "" })
	return report
}

// reportLinks returns the keys of the report that describe network interfaces.
func (a *agent) reportLinks(s *agentapi.Settings) (map[string]string, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the interfaces: %w", err)
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	dataIndex := 0
	var allowTunnels string
	for _, address := range addresses {
		if ip, _ := netip.AddrFromSlice(address.IP); ip.Unmap() == s.DataIP {
			dataIndex = address.LinkIndex
			if bits, _ := address.Mask.Size(); s.DataIP.Is4() {
				allowTunnels = a.inputFirewalls.Allow(netip.PrefixFrom(s.DataIP, bits).Masked(), firewall.UDP, a.tunnelPorts...)
			}
		}
	}
	var dataInterface string
	var mtus, ports []string
	for _, link := range links {
		attrs := link.Attrs()
		if attrs.Index == dataIndex {
			dataInterface = attrs.Name
		}
		if attrs.Index == dataIndex || slices.Contains(s.Uplinks, attrs.Name) {
			mtus = append(mtus, fmt.Sprintf("%s=%d", attrs.Name, attrs.MTU))
		}
		if port := preflight.ForeignTunnelPort(link); port != 0 {
			ports = append(ports, fmt.Sprintf("%d=%s", port, attrs.Name))
		}
	}
	slices.Sort(mtus)
	slices.Sort(ports)
	return map[string]string{
		keyDataInterface: dataInterface, keyMTU: strings.Join(mtus, ","), keyUDPPorts: strings.Join(ports, ","),
		externalids.AgentAllowTunnels: allowTunnels,
	}, nil
}
