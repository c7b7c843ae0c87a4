package api

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/go-playground/validator/v10"
	"go4.org/netipx"

	"kvnet/model"
)

// This file words the faults whose REST texts quote ONOS, for Options.Plain. It refuses nothing itself.

// plainSentence returns field, cause and suggestion for a refused tag, or "" if REST's sentence is plain.
func plainSentence(path string, fe validator.FieldError) string {
	value := refusedText(fe)
	address, addressErr := parseAddress(value)
	switch fe.Tag() {
	case "required":
		return path + " is required: add the field"
	case tagAddress, tagHost, tagAuto:
		if fe.Tag() == tagAuto && strings.EqualFold(value, "dhcp") {
			return fmt.Sprintf("%s %q is not an IP address: write auto for one from the network's ipPool", path, value)
		}
		if addressErr != nil {
			return fmt.Sprintf("%s %q is not an IP address: %s", path, value, addressHint(path, value))
		}
	case tagPrefix, tagCIDR:
		if addressErr == nil && fe.StructField() != "CIDR" {
			return fmt.Sprintf("%s %s has no prefix length: %s", path, value, lengthHint(address))
		}
		return fmt.Sprintf("%s %q is not an IP prefix: %s", path, value, prefixHint(path, value))
	case tagMAC, tagMACAuto:
		if _, err := model.ParseMAC(value); err != nil {
			return fmt.Sprintf("%s %q is not a MAC address: write six pairs of hexadecimal digits, such as 02:00:00:00:00:01", path, value)
		}
	}
	return ""
}

// lengthHint suggests the prefix that an address without a length is likely to mean.
func lengthHint(a netip.Addr) string {
	single := fmt.Sprintf("%s/%d for that one address", a, a.BitLen())
	switch {
	case a.IsUnspecified():
		return fmt.Sprintf("write %s/0 for all addresses", a)
	case a.As16()[15] == 0:
		return "add the length of its network, or write " + single
	}
	return "write " + single
}

// severalHint says how to write several values in place of the one at a path.
func severalHint(path string) string {
	switch {
	case strings.HasSuffix(path, "]"):
		return "write one at a time, as separate items of a list"
	case strings.HasSuffix(path, ".remoteIpPrefix"):
		return "write one rule for each"
	case strings.HasSuffix(path, ".destination"):
		return "write one route for each"
	}
	return "the field takes only one"
}

// prefixHint says what to write instead of another notation for addresses.
func prefixHint(path, value string) string {
	if slices.Contains([]string{"any", "all", "default", "*", "0/0"}, strings.ToLower(value)) {
		return `write 0.0.0.0/0 for all IPv4 addresses, or "::/0" for IPv6`
	}
	if p := withNetmask(value); p.IsValid() {
		return "write " + p.String()
	}
	if r, err := netipx.ParseIPRange(strings.ReplaceAll(value, " ", "")); err == nil {
		if p, ok := r.Prefix(); ok {
			return "write " + p.String()
		}
		return fmt.Sprintf("that range has the prefixes %s; %s", cutValue(fmt.Sprint(r.Prefixes())), severalHint(path))
	}
	if isList(value) {
		return severalHint(path)
	}
	return "write an address and a length, such as 10.1.0.0/24"
}

// withNetmask reads 10.1.0.0/255.255.255.0, also with a space. The prefix is invalid for any other text.
func withNetmask(value string) netip.Prefix {
	address, mask, _ := strings.Cut(strings.Replace(value, " ", "/", 1), "/")
	ip, _ := netip.ParseAddr(address) // an invalid address makes an invalid prefix
	bits, size := net.IPMask(net.ParseIP(mask).To4()).Size()
	if size == 0 || bits == 0 { // 0.0.0.0 may be a wildcard mask, which means the opposite
		return netip.Prefix{}
	}
	return netip.PrefixFrom(ip, bits)
}

// isList reports whether a text has several addresses or prefixes.
func isList(value string) bool {
	items := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ';' || r == ' ' })
	return len(items) > 1 && !slices.ContainsFunc(items, func(item string) bool {
		address, _, _ := strings.Cut(item, "/")
		return net.ParseIP(address) == nil
	})
}

var hostName = regexp.MustCompile(`^[a-zA-Z0-9][-a-zA-Z0-9]*(\.[-a-zA-Z0-9]+)*\.[a-zA-Z]{2,}$`)

func addressHint(path, value string) string {
	if isList(value) {
		return severalHint(path)
	}
	if hostName.MatchString(value) {
		return "kvnet does not resolve names here, so write the host's address"
	}
	if p, err := netip.ParsePrefix(value); err == nil {
		return fmt.Sprintf("write %s without the length", p.Addr())
	}
	if a, err := parseAddress(strings.Trim(value, "[]")); err == nil {
		return fmt.Sprintf("write %s without the brackets", a)
	}
	if a, err := netip.ParseAddrPort(value); err == nil {
		return fmt.Sprintf("write %s without the port", a.Addr())
	}
	if strings.EqualFold(value, autoAddress) {
		return "kvnet does not allocate this one, so write the address"
	}
	if strings.Contains(value, ":") && !strings.Contains(value, ".") {
		return "write an IPv6 address without a zone, such as 2001:db8::5"
	}
	return "write four numbers from 0 to 255 without leading zeros, such as 10.1.0.5"
}

// plainFaults returns what Check has found of a body. If that includes faults in ONOS's words, it returns
// only those, in plain ones.
func plainFaults(e Body, found model.Faults) (plain model.Faults) {
	nonEmpty := func(path string, value *string) {
		if *value == "" {
			plain.Add("%s is empty: give it a value", path)
		}
	}
	switch b := e.(type) {
	case *Network:
		nonEmpty("networkId", b.NetworkID)
		if *b.Type == string(model.NetworkVLAN) && text(b.SegmentID) == "" {
			plain.Add("segmentId is required for type VLAN: write the VLAN id, from 1 to 4094")
		}
	case *Port:
		nonEmpty("networkId", b.NetworkID)
	case *Router:
		nonEmpty("name", b.Name)
	case *FloatingIP:
		nonEmpty("id", b.ID)
	case *SecurityGroup:
		nonEmpty("id", b.ID)
	case *securityGroupUpdate:
		nonEmpty("id", b.ID)
	case *Nodes:
		for i, n := range *b.Nodes {
			nonEmpty(fmt.Sprintf("nodes[%d].hostname", i), n.Hostname)
		}
	case *LoadBalancer:
		nonEmpty("name", b.Name)
		for i, r := range b.Rules {
			if model.HasPorts(text(r.Protocol)) && (r.PortMin == nil || r.PortMax == nil) && !plain.Full() {
				plain.Add("rules[%d] needs portRangeMin and portRangeMax for protocol %s: for one port, write it in both", i, *r.Protocol)
			}
		}
	}
	if plain == nil {
		return found
	}
	return plain
}

// ReadSecurityGroupUpdateWith is DecodeSecurityGroupUpdate with the options and warnings of Read.
func ReadSecurityGroupUpdateWith(body []byte, o Options) (*SecurityGroup, []string, error) {
	u, warnings, err := Read[securityGroupUpdate](body, o)
	return (*SecurityGroup)(u), warnings, err
}
