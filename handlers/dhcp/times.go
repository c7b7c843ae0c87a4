package dhcp

import (
	"math"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// InfiniteLease is the lease time that never expires (RFC 2131, section 3.3).
const InfiniteLease = math.MaxUint32 * time.Second

// LeaseTimes are the timers of a lease. A long lease outlasts an outage of the servers, and an early
// renewal brings changed options to running guests.
type LeaseTimes struct {
	// Lease is how long an address is valid. 0 means forever, without renewals.
	Lease time.Duration
	// Renew is when a client first renews. 0, or more than half of Lease, means half of Lease.
	Renew time.Duration
}

// timers returns how long a lease lasts, and when its client renews and rebinds.
func (t LeaseTimes) timers() (lease, renew, rebind time.Duration) {
	if t.Lease == 0 {
		return InfiniteLease, InfiniteLease, InfiniteLease
	}
	renew = t.Lease / 2
	if t.Renew > 0 {
		renew = min(renew, t.Renew)
	}
	// A renewal is unicast to the gateway address, for which nobody answers ARP in a network without a
	// router. Rebinding is broadcast, so it starts early too.
	return t.Lease, renew, renew + renew/2
}

func (t LeaseTimes) options() []dhcpv4.Option {
	if t.Lease == 0 {
		return []dhcpv4.Option{dhcpv4.OptIPAddressLeaseTime(InfiniteLease)}
	}
	_, renew, rebind := t.timers()
	return []dhcpv4.Option{
		dhcpv4.OptIPAddressLeaseTime(t.Lease),
		{Code: dhcpv4.OptionRenewTimeValue, Value: dhcpv4.Duration(renew)},
		{Code: dhcpv4.OptionRebindingTimeValue, Value: dhcpv4.Duration(rebind)},
	}
}
