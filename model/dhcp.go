package model

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"kvnet/internal/fieldtext"
)

// DHCPOptions is what a network's leases say besides addresses, routes and name servers.
type DHCPOptions struct {
	// HostName gives each VM its name as host name.
	HostName      bool         `json:"hostName,omitempty"`
	DomainName    string       `json:"domainName,omitempty"`
	SearchDomains []string     `json:"searchDomains,omitempty"`
	NTPServers    []netip.Addr `json:"ntpServers,omitempty"`
	BootServer    netip.Addr   `json:"bootServer,omitzero"`
	BootFile      string       `json:"bootFile,omitempty"`
}

// The limits of DHCPOptions.
const (
	MaxSearchDomains = 8
	// MaxSearchListBytes keeps the search list in one option, because not all clients join several. A domain takes
	// two bytes more than its length.
	MaxSearchListBytes = 255
	MaxNTPServers      = 8
	// MaxBootFile is what the field file of a BOOTP header holds.
	MaxBootFile = 127

	maxDomainName = 253
	maxLabel      = 63
)

// IsZero reports whether no option is set.
func (o DHCPOptions) IsZero() bool { return reflect.ValueOf(o).IsZero() }

// Validate implements Validator. Guests copy these texts into files and scripts, so they are checked strictly.
func (o DHCPOptions) Validate(f *Faults) {
	if why := domainFault(o.DomainName); o.DomainName != "" && why != "" {
		f.Add("dhcpOptions.domainName %q is not a domain name: %s", Shown(o.DomainName), why)
	}
	for i, name := range o.SearchDomains {
		if why := domainFault(name); why != "" {
			f.Add("dhcpOptions.searchDomains[%d] %q is not a domain name: %s", i, Shown(name), why)
		}
	}
	if size := searchListBytes(o.SearchDomains); size > MaxSearchListBytes {
		f.Add("dhcpOptions.searchDomains takes %d bytes in a lease, but the limit is %d: each domain takes 2 more than its length", size, MaxSearchListBytes)
	}
	for i, ip := range o.NTPServers {
		if !isServerAddress(ip) {
			f.Add("dhcpOptions.ntpServers[%d] %s is not a unicast IPv4 address", i, ip)
		}
	}
	if o.BootServer.IsValid() && !isServerAddress(o.BootServer) {
		f.Add("dhcpOptions.bootServer %s is not a unicast IPv4 address", o.BootServer)
	}
	if n := len(o.BootFile); n > MaxBootFile {
		f.Add("dhcpOptions.bootFile has %d bytes, but the limit is %d", n, MaxBootFile)
	} else if strings.ContainsFunc(o.BootFile, func(r rune) bool { return r <= ' ' || r > '~' }) {
		f.Add("dhcpOptions.bootFile %q has a space, or a character that is not printable ASCII", Shown(o.BootFile))
	}
}

func searchListBytes(domains []string) (size int) {
	for _, name := range domains {
		size += len(name) + 2
	}
	return size
}

func isServerAddress(ip netip.Addr) bool {
	return ip.Is4() && (ip.IsGlobalUnicast() || ip.IsLinkLocalUnicast())
}

// domainFault says why a text is not a domain name of RFC 1123, or returns "".
func domainFault(name string) string {
	labels := strings.Split(name, ".")
	switch {
	case name == "":
		return "it is empty"
	case len(name) > maxDomainName:
		return fmt.Sprintf("it has %d bytes, but the limit is %d", len(name), maxDomainName)
	case slices.Contains(labels, ""):
		return "it begins or ends with a dot, or has two in a row"
	}
	for _, label := range labels {
		switch {
		case strings.ContainsFunc(label, func(r rune) bool { return !isLabelRune(r) }):
			return "only ASCII letters, digits, hyphens and dots are allowed"
		case len(label) > maxLabel:
			return fmt.Sprintf("a label has %d bytes, but the limit is %d", len(label), maxLabel)
		case strings.Trim(label, "-") != label:
			return "a label begins or ends with a hyphen"
		}
	}
	return ""
}

func isLabelRune(r rune) bool {
	return r == '-' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
}

// LintDHCPOptions warns of options that guests do not get, or cannot use.
func LintDHCPOptions(n *Network) fieldtext.List {
	switch o := n.DHCPOptions; {
	case !o.IsZero() && !n.ServesDHCP():
		return fieldtext.One("{dhcpOptions} have no effect: dhcp is false")
	case o.BootFile != "" && !o.BootServer.IsValid() && !strings.Contains(o.BootFile, "://"):
		return fieldtext.One("{dhcpOptions.bootFile} has no bootServer, so guests ask the gateway %s for it", n.GatewayIP)
	}
	return nil
}

// HostName returns the VM's name up to its first dot, as a DNS label: other characters become hyphens. It is empty
// if nothing is left.
func (p *Port) HostName() string {
	if p.IsPod() {
		return hostLabel(p.Origin.Name)
	}
	return hostLabel(p.VMName)
}

func hostLabel(name string) string {
	name, _, _ = strings.Cut(name, ".")
	name = strings.TrimLeft(strings.Map(func(r rune) rune {
		if isLabelRune(r) {
			return r
		}
		return '-'
	}, name), "-")
	return strings.TrimRight(name[:min(len(name), maxLabel)], "-")
}

// Declines reports whether the VM has declined the present address of port p. s may be nil.
func (s *PortStatus) Declines(p *Port) bool {
	return s != nil && s.Declined.IsValid() && s.Declined == p.IP && s.NetworkID == p.NetworkID
}
