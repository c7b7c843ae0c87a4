package api

import "kvnet/model"

// DHCPOptions is what leases say besides addresses, routes and name servers. A guest gets the options that it requests.
type DHCPOptions struct {
	// With true, each VM gets its vmName, up to the first dot, as host name (option 12).
	HostName *bool `json:"hostName,omitempty" read:"exact" example:"true"`
	// The domain of the VMs (option 15).
	DomainName *string `json:"domainName,omitempty" read:"exact" example:"vms.example.org" maxLength:"253"`
	// Up to 8 domains in which short names are looked up (option 119). Their lengths, plus 2 for each, add up to at most 255.
	SearchDomains []string `json:"searchDomains,omitempty" read:"exact" example:"vms.example.org,example.org"`
	// The IPv4 addresses of up to 8 NTP servers (option 42).
	NTPServers []string `json:"ntpServers,omitempty" read:"exact" validate:"dive,address" example:"192.0.2.123" format:"ip"`
	// The IPv4 address of the TFTP server that has bootFile (siaddr and option 66).
	BootServer *string `json:"bootServer,omitempty" read:"exact" validate:"omitempty,address" example:"192.0.2.69" format:"ip"`
	// The file that guests boot by PXE, or a URL for iPXE (file and option 67).
	BootFile *string `json:"bootFile,omitempty" read:"exact" example:"pxelinux.0" maxLength:"127"`
} // @name KubevirtDhcpOptions

func (o *DHCPOptions) convert() (out model.DHCPOptions) {
	if o == nil {
		return out
	}
	out = model.DHCPOptions{
		HostName: o.HostName != nil && *o.HostName, DomainName: text(o.DomainName), SearchDomains: append([]string(nil), o.SearchDomains...),
		BootServer: address(o.BootServer), BootFile: text(o.BootFile),
	}
	for i := range o.NTPServers {
		out.NTPServers = append(out.NTPServers, address(&o.NTPServers[i]))
	}
	return out
}

func dhcpOptionsOf(o model.DHCPOptions) *DHCPOptions {
	if o.IsZero() {
		return nil
	}
	out := &DHCPOptions{
		DomainName: textOrNil(o.DomainName), SearchDomains: o.SearchDomains, BootServer: addressText(o.BootServer), BootFile: textOrNil(o.BootFile),
	}
	if o.HostName {
		out.HostName = &o.HostName
	}
	for _, ip := range o.NTPServers {
		out.NTPServers = append(out.NTPServers, ip.String())
	}
	return out
}
