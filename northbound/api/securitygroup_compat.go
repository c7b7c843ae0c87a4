package api

import (
	"regexp"

	"kvnet/model"
)

// ruleMetadata matches the names of fields that describe a rule without restricting it. It is an
// allowlist: any other unknown field may be a restriction, and ignoring that would admit more traffic.
var ruleMetadata = regexp.MustCompile(`(?i)^(x[-_].*|[#/].*|[_$@]*(` +
	`(rule[-_]?|display[-_]?)?(description|desc|name|title|comment|note|remark|label|tag|annotation)s?|` +
	`metadata|summary|reason|purpose|owner|author|ticket|uu?id|href|links|revision([-_]?number)?|` +
	`(tenant|project)[-_]?(id|name)|(created|updated|modified)([-_]?(at|by))?))$`)

// Ignores reports whether an unknown field of a rule is accepted and dropped because it is metadata.
func (*SecurityGroupRule) Ignores(field string) bool { return ruleMetadata.MatchString(field) }

// securityGroupUpdate is a SecurityGroup whose legacy rules are left to CheckUpdate.
type securityGroupUpdate SecurityGroup

func (u *securityGroupUpdate) Entity() string { return (*SecurityGroup)(u).Entity() }

func (u *securityGroupUpdate) Check(f *model.Faults) { (*SecurityGroup)(u).checkExcept(f, mayBeLegacy) }

// mayBeLegacy reports whether an earlier release could have stored the rule's ports unchecked. Unless
// the protocol was "TCP" or "UDP", it only required numbers of 16 bits.
func mayBeLegacy(r model.SecurityGroupRule) bool {
	fits := func(port *int32) bool { return port == nil || 0 <= *port && *port <= 65535 }
	return !model.HasPorts(text(r.Protocol)) && fits(r.PortRangeMin) && fits(r.PortRangeMax)
}

// DecodeSecurityGroupUpdate is Decode for a group that may replace a stored one. It also accepts legacy
// rules, which only an earlier release could create, such as ports without a protocol. The caller
// must call CheckUpdate before writing the group.
func DecodeSecurityGroupUpdate(body []byte) (*SecurityGroup, error) {
	g, _, err := ReadSecurityGroupUpdateWith(body, Options{})
	return g, err
}

// CheckUpdate refuses the legacy rules of g unless stored has them unchanged. For a new group,
// stored is nil.
func (g *SecurityGroup) CheckUpdate(stored *SecurityGroup) error {
	isStored := map[ruleValue]bool{}
	if stored != nil {
		for _, r := range stored.convert().Rules {
			isStored[valueOfRule(r)] = true
		}
	}
	var f model.Faults
	g.checkExcept(&f, func(r model.SecurityGroupRule) bool { return isStored[valueOfRule(r)] })
	return f.Err()
}

// checkExcept is Check without the ports of exempt rules.
func (g *SecurityGroup) checkExcept(f *model.Faults, exempt func(model.SecurityGroupRule) bool) {
	group := g.convert()
	for i := range group.Rules {
		if r := &group.Rules[i]; exempt(*r) {
			r.PortRangeMin, r.PortRangeMax = nil, nil
		}
	}
	group.Validate(f)
}
