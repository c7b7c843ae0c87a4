package model

import (
	"net/netip"
	"slices"
	"strings"

	"kvnet/internal/fieldtext"
)

// MaxDNSDomain leaves room in a name for the labels of a VM and its namespace.
const MaxDNSDomain = maxDomainName - 2*(maxLabel+1)

// DNSStatus is what the leader decides for a network with a DNSDomain.
type DNSStatus struct {
	// Servers are those that the network announces, followed by former ones that guests may still use.
	Servers []netip.Addr `json:"servers"`
}

// ValidateDNSDomain checks Network.DNSDomain.
func ValidateDNSDomain(domain string, f *Faults) {
	if domain == "" {
		return
	}
	if why := domainFault(domain); why != "" {
		f.Add("dnsDomain %q is not a domain name: %s", Shown(domain), why)
	} else if len(domain) > MaxDNSDomain {
		f.Add("dnsDomain has %d bytes, but the limit is %d", len(domain), MaxDNSDomain)
	}
}

var (
	// switchWords are what people write to turn a field on or off.
	switchWords = []string{"true", "false", "yes", "no", "on", "off", "none", "auto", "enabled", "disabled"}
	// commonTopLevelDomains have names that most guests need, as for packages and images.
	commonTopLevelDomains = []string{"com", "net", "org", "io", "dev"}
	// systemdResolver is the only server in the resolv.conf of many hosts, from which people copy it.
	systemdResolver = netip.MustParseAddr("127.0.0.53")
)

// isNoDNSServer leaves out the other loopback addresses, at which guests may run a resolver of their own.
func isNoDNSServer(ip netip.Addr) bool {
	return ip.IsUnspecified() || ip.IsMulticast() || ip == systemdResolver
}

// LintDNSDomain warns of a domain that guests treat specially, or that hides other names.
func LintDNSDomain(n *Network) (out fieldtext.List) {
	switch domain := strings.ToLower(n.DNSDomain); {
	case strings.HasSuffix("."+domain, ".local"):
		out.Add("{dnsDomain} ends in local, for which many guests use multicast DNS instead of their DNS servers: choose another, such as internal")
	case strings.HasSuffix("."+domain, ".localhost"):
		out.Add("{dnsDomain} ends in localhost, which guests resolve to themselves: choose another, such as internal")
	case slices.Contains(switchWords, domain):
		out.Add(`{dnsDomain} %s is read as a domain, and gives names such as vm1.%[1]s: write "" for none, or a domain such as internal`, domain)
	case slices.Contains(commonTopLevelDomains, domain):
		out.Add("{dnsDomain} %s hides the internet's names, such as example.%[1]s, from the VMs: choose another, such as internal", domain)
	}
	return out
}

// LintDNSServers warns of DNS servers that are missing or cannot respond.
func LintDNSServers(n *Network) (out fieldtext.List) {
	if i := slices.IndexFunc(n.DNSes, isNoDNSServer); i >= 0 {
		out.Add("the DNS server %s is no other machine, so guests resolve no names with it: name one that the VMs can reach", n.DNSes[i])
	}
	if n.DNSDomain != "" && (!n.ServesDHCP() || n.ExternalIPv4) && len(n.DNSes) == 0 {
		out.Add("{dnsDomain} needs the DNS servers that the guests use, because kvnet answers only queries to those: list them")
	}
	return out
}

// DNSServers4 returns the name servers that DHCP announces.
func (n *Network) DNSServers4() []netip.Addr {
	servers := slices.DeleteFunc(slices.Clone(n.DNSes), netip.Addr.Is6)
	if len(servers) == 0 && !n.NoDefaultDNS {
		return DefaultDNSServers()
	}
	return servers
}

// DNSNamespace returns the label between the names of an object and the network's DNSDomain. It is empty for the
// objects of the network's owner, so no other namespace can take their names.
func (n *Network) DNSNamespace(o Origin) string {
	if o.Namespace == n.Origin.Namespace {
		return ""
	}
	return o.Namespace
}

// DHCPOptionsOf returns the DHCPOptions for a port, with the DNSDomain among its domains.
func (n *Network) DHCPOptionsOf(p *Port) DHCPOptions {
	o := n.DHCPOptions
	if n.DNSDomain == "" {
		return o
	}
	local := []string{n.DNSDomain}
	if namespace := n.DNSNamespace(p.Origin); namespace != "" {
		local = []string{namespace + "." + n.DNSDomain, n.DNSDomain}
	}
	written := o.SearchDomains
	if o.DomainName == "" { // some clients read no search list
		o.DomainName = local[0]
	} else if len(written) == 0 { // it was searched without a list
		written = []string{o.DomainName}
	}
	local = slices.DeleteFunc(local, func(domain string) bool { return slices.Contains(written, domain) })
	if all := slices.Concat(local, written); searchListBytes(all) <= MaxSearchListBytes {
		o.SearchDomains = all
	}
	return o
}

// HostName returns the label of a load balancer in its network's DNSDomain.
func (lb *LoadBalancer) HostName() string {
	return hostLabel(lb.Name[strings.LastIndex(lb.Name, "/")+1:])
}
