package model

import (
	"fmt"
	"math/bits"
	"reflect"
	"strings"
)

// The limits of what clients write. One goroutine computes the rules of all tenants, so no write may keep it busy for long.
// MaxMembers, MaxSourceRanges and MaxRoutes are limits too.
const (
	// MaxText is how many bytes any one text may have, and MaxListText how many all texts in one list.
	MaxText     = 4096
	MaxListText = 128 << 10

	MaxHostRoutes  = 256 // of a network
	MaxDNSServers  = 64  // of a network
	MaxGrantedMACs = 64  // ranges of a network

	MaxGrantedAddresses = 64 // prefixes of a network

	MaxRoutedPrefixes  = 256 // of a network
	MaxBlockedPrefixes = 256 // of a network, and as many allowed ones

	MaxAllowedAddresses   = 256 // of a port
	MaxAllowedMACs        = 32  // of a port
	MaxPortSecurityGroups = 32  // of a port
	MaxInterfaceIDs       = 64  // of a port
	MaxForeignInterfaces  = 4   // of a port

	MaxRouterNetworks = 64 // internal networks of a router
	// MaxNetworksTimesRoutes keeps a router from having both lists at their limits: each entry has rules on every worker.
	MaxNetworksTimesRoutes = 2048

	MaxSecurityGroupRules = 128
	// MaxSecurityGroupPortMasks bounds the port masks of all rules of a group. A single port is one mask, and a range up to 30.
	MaxSecurityGroupPortMasks = 256

	// MaxFirewallPolicies bounds the policies of a cluster. Apart from its prefixes, each has the limits of a security group.
	MaxFirewallPolicies   = 64
	MaxFirewallNetworks   = 256  // of a policy
	MaxFirewallPorts      = 1024 // of a policy
	MaxFirewallExceptions = 64   // of a rule
	// MaxFirewallPrefixes bounds a policy's rules that have a prefix and no exception, and MaxClusterFirewallPrefixes those of all policies.
	MaxFirewallPrefixes        = 10_000
	MaxClusterFirewallPrefixes = 40_000
	// maxFirewallRuleText replaces MaxListText for those many rules.
	maxFirewallRuleText = 1 << 20
	// MaxFirewallPeers bounds the peers of a policy's other rules after splitting. Leaving out one host in both families takes 160.
	MaxFirewallPeers = 512

	MaxLoadBalancerRules = 64
	// MaxLoadBalancerPortMasks bounds the port masks of all rules of a load balancer. Each member and each source range has
	// OpenFlow rules for each mask, so the next two bound those products.
	MaxLoadBalancerPortMasks = 64
	MaxMemberPortMasks       = 1536
	MaxSourceRangePortMasks  = 512

	MaxPhysicalInterfaces = 64 // of a node
)

// Size is one measure of an object, with its limit.
type Size struct {
	// Field is the path in the JSON of REST, without indexes: "rules", "rules[].id", or a product such as "members × rules".
	Field string
	Unit  string // what is counted, in the plural
	Count int
	Limit int
}

// LimitError says that a write exceeds a limit.
type LimitError struct {
	Size
	// Stored is the count of the stored object if that exceeds the limit already, and otherwise 0.
	Stored int
}

// Error implements error.
func (e *LimitError) Error() string {
	has := "has"
	if e.Unit == unitSplit {
		has = "has at least"
	}
	text := fmt.Sprintf("%s %s %d %s, but the limit is %d", e.Field, has, e.Count, e.Unit, e.Limit)
	if e.Stored > 0 {
		text += fmt.Sprintf("; the %d that are stored may stay, but not grow", e.Stored)
	}
	return text
}

// CheckLimits returns a *LimitError for the first size of next that exceeds its limit. stored is the version that next replaces, or
// nil. A size that does not grow passes, so that what an earlier release stored can still be changed.
//
// The store calls it for every write. It is no part of Validate, which does not know the stored version.
func CheckLimits(stored, next Object) error {
	for _, s := range Sizes(next) {
		if s.Count <= s.Limit {
			continue
		}
		err := &LimitError{Size: s}
		for _, old := range Sizes(stored) {
			if old.Field == s.Field && old.Unit == s.Unit && old.Count > s.Limit {
				err.Stored = old.Count
			}
		}
		if s.Count > err.Stored {
			return err
		}
	}
	return nil
}

// Sizes returns all that is limited in an object: lists, then products, then texts. It is empty for nil, for the kinds that kvnet
// itself writes, and for the API configuration.
func Sizes(o Object) (sizes []Size) {
	if o == nil || reflect.ValueOf(o).IsNil() {
		return nil
	}
	list := func(field string, n, limit int) { sizes = append(sizes, Size{field, "entries", n, limit}) }
	masks := func(field string, n, limit int) { sizes = append(sizes, Size{field, "port masks", n, limit}) }
	switch o := o.(type) {
	case *Network:
		list("routedPrefixes", len(o.RoutedPrefixes), MaxRoutedPrefixes)
		list("blockedPrefixes", len(o.BlockedPrefixes), MaxBlockedPrefixes)
		list("allowedPrefixes", len(o.AllowedPrefixes), MaxBlockedPrefixes)
		list("grantedMacs", len(o.GrantedMACs), MaxGrantedMACs)
		list("grantedAddresses", len(o.GrantedAddresses), MaxGrantedAddresses)
		list("hostRoutes", len(o.HostRoutes), MaxHostRoutes)
		list("dnses", len(o.DNSes), MaxDNSServers)
		list("dhcpOptions.searchDomains", len(o.DHCPOptions.SearchDomains), MaxSearchDomains)
		list("dhcpOptions.ntpServers", len(o.DHCPOptions.NTPServers), MaxNTPServers)
	case *Port:
		list("allowedAddresses", len(o.AllowedAddresses), MaxAllowedAddresses)
		list("allowedMacs", len(o.AllowedMACs), MaxAllowedMACs)
		list("securityGroups", len(o.SecurityGroups), MaxPortSecurityGroups)
		list("interfaceIds", len(o.InterfaceIDs), MaxInterfaceIDs)
		list("foreignInterfaces", len(o.ForeignInterfaces), MaxForeignInterfaces)
	case *Router:
		list("internal", len(o.Internal), MaxRouterNetworks)
		list("routes", len(o.Routes), MaxRoutes)
		list("peerings", len(o.Peerings), MaxPeerings)
		list("peerings[].cidrs", o.peeringCIDRs(), MaxPeeringCIDRs)
		list("internal × routes", len(o.Internal)*len(o.Routes), MaxNetworksTimesRoutes)
	case *SecurityGroup:
		n := 0
		for i := range o.Rules {
			n += o.Rules[i].portMasks()
		}
		list("rules", len(o.Rules), MaxSecurityGroupRules)
		masks("rules", n, MaxSecurityGroupPortMasks)
		sizes = append(sizes, Size{"rules", unitSelectors, len(o.PeerSelectors()), MaxGroupPeerSelectors})
	case *FirewallPolicy:
		sizes = o.sizes()
	case *LoadBalancer:
		n := 0
		for _, r := range o.Rules {
			n += portMasks(r.PortRangeMin, r.PortRangeMax)
		}
		list("members", len(o.Members), MaxMembers)
		list("sourceRanges", len(o.SourceRanges), MaxSourceRanges)
		list("rules", len(o.Rules), MaxLoadBalancerRules)
		masks("rules", n, MaxLoadBalancerPortMasks)
		masks("members × rules", len(o.Members)*n, MaxMemberPortMasks)
		masks("sourceRanges × rules", len(o.SourceRanges)*n, MaxSourceRangePortMasks)
	case *Node:
		list("phyIntfs", len(o.PhysIntfs), MaxPhysicalInterfaces)
	case *FloatingIP:
	default:
		return nil
	}
	sizes = append(sizes, EVPNOf(o).sizes()...)
	texts := textSizes{index: map[string]int{}}
	texts.measure(reflect.ValueOf(o), "")
	return append(sizes, texts.sizes...)
}

func (r *SecurityGroupRule) portMasks() int {
	if r.isICMP() {
		return 1
	}
	return portMasks(r.PortRangeMin, r.PortRangeMax)
}

// portMasks returns how many masks match the ports from low to high. What is no range counts as one.
func portMasks(low, high *int32) (n int) {
	if low == nil || high == nil || *low < 0 || *low > *high || *high > 65535 {
		return 1
	}
	for next, end := uint32(*low), uint32(*high)+1; next < end; n++ {
		next += 1 << min(bits.TrailingZeros32(next), bits.Len32(end-next)-1)
	}
	return n
}

// textSizes finds the texts of an object by reflection, so that a new field is limited from the start.
type textSizes struct {
	sizes []Size
	index map[string]int // into sizes, by field
}

// measure records the longest text at each path in v, and the sum for each list. It returns the bytes of all texts in v.
func (t *textSizes) measure(v reflect.Value, path string) (total int) {
	switch v.Kind() {
	case reflect.String:
		total = v.Len()
		t.record(Size{path, "bytes", total, MaxText})
	case reflect.Pointer:
		total = t.measure(v.Elem(), path)
	case reflect.Slice:
		element := path + "[]"
		for i := range v.Len() {
			total += t.measure(v.Index(i), element)
		}
		limit := MaxListText
		if v.Type() == reflect.TypeFor[[]FirewallRule]() {
			limit = maxFirewallRuleText
		}
		t.record(Size{path, "bytes of text", total, limit})
	case reflect.Struct:
		if v.Type().PkgPath() != originType.PkgPath() || v.Type() == originType { // kvnet writes origins
			return 0
		}
		for field, value := range v.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name == "selectors" { // kvnet copies them from Kubernetes, which limits them
				continue
			}
			if path != "" {
				name = path + "." + name
			}
			total += t.measure(value, name)
		}
	}
	return total
}

var originType = reflect.TypeFor[Origin]()

func (t *textSizes) record(s Size) {
	if i, ok := t.index[s.Field]; ok {
		t.sizes[i].Count = max(t.sizes[i].Count, s.Count)
	} else if s.Count > 0 {
		t.index[s.Field] = len(t.sizes)
		t.sizes = append(t.sizes, s)
	}
}
