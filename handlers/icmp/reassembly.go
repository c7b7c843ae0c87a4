package icmp

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/model"
)

// Cutting each fragment by itself would leave small pieces in the middle of a datagram, which the conntrack
// of the userspace datapath drops on the receiver's worker. So fragments are joined first.

// Bounds of reassembly, for each router, so that a guest's incomplete datagrams hold little memory.
// The largest datagram has 54 fragments at an MTU of 1280.
const (
	reassemblyTimeout = 2 * time.Second
	datagramsAtOnce   = 32
	fragmentsOfOne    = 64
)

type datagramKey struct {
	src, dst netip.Addr
	protocol uint8
	id       uint16
}

type partial struct {
	began     time.Time
	fragments []header.IPv4 // by offset
	payload   int           // their bytes; only overlapping ones can exceed a datagram's
}

// reassembly holds the fragments of incomplete datagrams. Its zero value is empty.
type reassembly struct {
	routers map[model.MAC]map[datagramKey]*partial
	swept   time.Time
}

// add takes a packet, and returns a datagram if one is complete now and needs to be cut for mtu.
func (r *reassembly) add(router model.MAC, ip header.IPv4, mtu uint16, now time.Time) header.IPv4 {
	if !ip.More() && ip.FragmentOffset() == 0 {
		return ip
	}
	datagrams := r.of(router, now)
	k := datagramKey{address(ip.SourceAddressSlice()), address(ip.DestinationAddressSlice()), ip.Protocol(), ip.ID()}
	p := datagrams[k]
	if p == nil {
		if len(datagrams) >= datagramsAtOnce {
			delete(datagrams, oldest(datagrams))
		}
		p = &partial{began: now}
		datagrams[k] = p
	}
	at, duplicate := slices.BinarySearchFunc(p.fragments, ip, func(a, b header.IPv4) int { return cmp.Compare(a.FragmentOffset(), b.FragmentOffset()) })
	if duplicate || len(p.fragments) >= fragmentsOfOne || p.payload+len(ip.Payload()) > maxPayload {
		return nil
	}
	p.payload += len(ip.Payload())
	p.fragments = slices.Insert(p.fragments, at, ip)
	whole := join(p.fragments)
	if whole == nil {
		return nil
	}
	delete(datagrams, k)
	if slices.ContainsFunc(p.fragments, func(f header.IPv4) bool { return len(f) <= int(mtu) }) {
		// The switch has forwarded these, and they would overlap the new pieces.
		whole.SetID(^whole.ID())
	}
	return whole
}

// expire now and then forgets the datagrams that have timed out.
func (r *reassembly) expire(now time.Time) {
	if now.Sub(r.swept) > reassemblyTimeout/2 {
		r.swept = now
		maps.DeleteFunc(r.routers, func(_ model.MAC, datagrams map[datagramKey]*partial) bool {
			maps.DeleteFunc(datagrams, func(_ datagramKey, p *partial) bool { return now.Sub(p.began) > reassemblyTimeout })
			return len(datagrams) == 0
		})
	}
}

// of returns the datagrams of a router.
func (r *reassembly) of(router model.MAC, now time.Time) map[datagramKey]*partial {
	r.expire(now)
	if r.routers == nil {
		r.routers = map[model.MAC]map[datagramKey]*partial{}
	}
	if r.routers[router] == nil {
		r.routers[router] = map[datagramKey]*partial{}
	}
	return r.routers[router]
}

func oldest(datagrams map[datagramKey]*partial) (key datagramKey) {
	var began time.Time
	for k, p := range datagrams {
		if began.IsZero() || p.began.Before(began) {
			key, began = k, p.began
		}
	}
	return key
}

// join returns the datagram of fragments that follow each other without a gap or an overlap, or nil.
func join(fragments []header.IPv4) header.IPv4 {
	length := 0
	for i, f := range fragments {
		if int(f.FragmentOffset()) != length || f.More() == (i == len(fragments)-1) {
			return nil
		}
		length += len(f.Payload())
	}
	first := fragments[0]
	if int(first.HeaderLength())+length > 0xffff {
		return nil
	}
	whole := slices.Clone(first)
	for _, f := range fragments[1:] {
		whole = append(whole, f.Payload()...)
	}
	whole.SetTotalLength(uint16(len(whole)))
	whole.SetFlagsFragmentOffset(0, 0)
	return whole
}
