package dhcp

import (
	"context"
	"net/netip"
	"time"

	"kvnet/model"
)

// Recorder stores which addresses VMs have declined.
type Recorder interface {
	// Declined says that the VM of a port has declined an address. An invalid one says that it has accepted its lease.
	Declined(ctx context.Context, mac model.MAC, ip netip.Addr) error
}

const (
	// acceptedAfter is how long a client may take to decline a lease. Its ARP probes last up to 9 s (RFC 5227). It also
	// bounds the writes that one VM causes.
	acceptedAfter = 30 * time.Second

	queueLen     = 1024
	storeTimeout = 5 * time.Second
)

// leaseEvent is a DHCPDECLINE, or a DHCPACK to a port that has declined before.
type leaseEvent struct {
	mac      model.MAC
	declined netip.Addr // invalid for an ACK
}

// report queues an event. One that is lost does little harm: a client that finds a conflict sends another request.
func (r *Responder) report(e leaseEvent) {
	select {
	case r.events <- e:
	default:
	}
}

// RecordDeclines stores each declined address, and clears it when the VM keeps a later lease, until ctx ends.
func (r *Responder) RecordDeclines(ctx context.Context, recorder Recorder) error {
	record := func(e leaseEvent) {
		store, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		if err := recorder.Declined(store, e.mac, e.declined); err != nil && ctx.Err() == nil {
			r.config.Logger.Error("the state of a DHCP lease is not stored", "port", e.mac, "error", err)
		}
	}
	acked := map[model.MAC]time.Time{}
	var check <-chan time.Time
	for {
		select {
		case e := <-r.events:
			if e.declined.IsValid() {
				delete(acked, e.mac)
				record(e)
			} else {
				acked[e.mac] = time.Now()
			}
		case <-check:
			check = nil
			for mac, at := range acked {
				if time.Since(at) >= acceptedAfter {
					delete(acked, mac)
					record(leaseEvent{mac: mac})
				}
			}
		case <-ctx.Done():
			return nil
		}
		if check == nil && len(acked) > 0 {
			check = time.After(time.Second)
		}
	}
}
