package model

// unitSplit is that of a count which stops at its limit, because splitting takes long.
const unitSplit = "entries after splitting by family and except"

// isListEntry reports whether the rule has one prefix as its peers. A policy can have thousands of such rules.
func (r *FirewallRule) isListEntry() bool { return r.RemoteIPPrefix.Bits() > 0 && len(r.Except) == 0 }

// Prefixes returns how many rules count towards MaxFirewallPrefixes. p may be nil.
func (p *FirewallPolicy) Prefixes() (n int) {
	if p == nil {
		return 0
	}
	for i := range p.Rules {
		if p.Rules[i].isListEntry() {
			n++
		}
	}
	return n
}

func (p *FirewallPolicy) sizes() []Size {
	var longestExcept, split, masks int
	counted := map[serviceKey]bool{}
	for i := range p.Rules {
		r := &p.Rules[i]
		longestExcept = max(longestExcept, len(r.Except))
		if !r.isListEntry() && split <= MaxFirewallPeers && longestExcept <= MaxFirewallExceptions {
			split += len(r.Split())
		}
		for _, f := range r.Families() {
			if key := r.serviceIn(f); !counted[key] {
				counted[key] = true
				masks += r.In(f).portMasks()
			}
		}
	}
	return []Size{
		{"networks", "entries", len(p.Networks), MaxFirewallNetworks},
		{"ports", "entries", len(p.Ports), MaxFirewallPorts},
		{"rules", "prefixes", p.Prefixes(), MaxFirewallPrefixes},
		{"rules", "entries for all peers or with except", len(p.Rules) - p.Prefixes(), MaxSecurityGroupRules},
		{"rules[].except", "entries", longestExcept, MaxFirewallExceptions},
		{"rules", unitSplit, split, MaxFirewallPeers},
		{"rules", unitSelectors, len(p.PeerSelectors()), MaxFirewallPeerSelectors},
		{"rules", "port masks", masks, MaxSecurityGroupPortMasks},
	}
}
