package flow

import "errors"

// DecTTL decrements the TTL. If it is 0 or 1 already, the switch skips the rest of the rule or
// Clone, so a rule of higher priority must match those packets to answer them.
type DecTTL struct{}

func (DecTTL) action() {}

// String implements Action.
func (DecTTL) String() string { return "dec_ttl" }

func (c actionCheck) decTTL(DecTTL) error {
	if c.lacks(isIP) {
		return errors.New("dec_ttl needs ip or ipv6")
	}
	return nil
}
