package virtualip

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/mdlayher/ndp"

	"kvnet/handlers/internal/portlimit"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/packet"
)

// Recorder stores who holds a virtual address.
type Recorder interface {
	// Announced says that an address was claimed from a port's own or allowed MAC.
	Announced(ctx context.Context, mac model.MAC, ip netip.Addr) error
	// SentFrom says that a port has sent from an allowed MAC. ip is the address that it has claimed, or invalid.
	SentFrom(ctx context.Context, port, mac model.MAC, ip netip.Addr) error
}

const (
	queueLen     = 1024
	storeTimeout = 5 * time.Second
	// Each change of holder is a write to the store. A port may take over all its addresses at once, but
	// two VMs that fight over one must not keep the store busy.
	changesPerSecond = 2
	changesAtOnce    = 2 * model.MaxVirtualAddresses
	macChangesAtOnce = 2 * model.MaxAllowedMACs
)

// Listener records the announcements that change the holder of a virtual address. One that is lost does
// little harm: the next ARP packet from the address repeats it.
type Listener struct {
	db       *state.DB
	recorder Recorder
	log      *slog.Logger
	limits   *portlimit.Limits
	queue    chan announcement

	// macLimits is apart, so that the traffic of a new master does not cost it the announcements of its addresses.
	macLimits *portlimit.Limits
}

type announcement struct {
	port model.MAC
	mac  model.MAC
	ip   netip.Addr
	// tentative says that the guest only checks whether the address is free. That takes it from no holder.
	tentative bool
}

// NewListener makes a Listener. It records while Run runs.
func NewListener(db *state.DB, r Recorder, log *slog.Logger) *Listener {
	return &Listener{
		db: db, recorder: r, log: log, limits: portlimit.New(changesPerSecond, changesAtOnce),
		macLimits: portlimit.New(changesPerSecond, macChangesAtOnce),
		queue:     make(chan announcement, queueLen),
	}
}

// HandlePacketIn takes a packet that the handler's rules have sent. It never blocks, and frame is not used
// afterwards.
func (l *Listener) HandlePacketIn(sw model.DPID, inPort uint32, frame []byte) {
	db := l.db.Snapshot()
	if l.handleMACReport(db, sw, inPort, frame) {
		return
	}
	claim, ok := claimIn(frame)
	if !ok {
		return // a guest may send anything
	}
	p := senderOf(db, claim.mac, sw, inPort)
	if p == nil || model.MAC(frame[6:12]) != claim.mac || len(decide.AnnouncedBy(db, p, claim.mac, claim.ip)) == 0 {
		return
	}
	claim.port = p.MAC
	if claim.tentative && db.In(model.IPv6).HolderOfAddress(p.NetworkID, claim.ip) != nil {
		return
	}
	if !l.limits.Allow(sw, inPort, time.Now()) {
		return
	}
	select {
	case l.queue <- claim:
	default:
	}
}

// claimIn returns the address that the sender of a frame says it has.
func claimIn(frame []byte) (announcement, bool) {
	if arp, err := packet.ParseARP(frame); err == nil {
		return announcement{mac: arp.SenderMAC, ip: arp.SenderIP}, true
	}
	d, _ := packet.ParseIP(frame)
	switch m := d.ND().(type) {
	case *ndp.NeighborSolicitation:
		if d.Src.IsUnspecified() {
			return announcement{mac: d.Link.Src, ip: m.TargetAddress, tentative: true}, true
		}
		return announcement{mac: d.Link.Src, ip: d.Src}, true
	case *ndp.NeighborAdvertisement:
		return announcement{mac: d.Link.Src, ip: m.TargetAddress}, true
	}
	return announcement{}, false
}

// Run records announcements until ctx ends.
func (l *Listener) Run(ctx context.Context) error {
	for {
		select {
		case a := <-l.queue:
			l.record(ctx, a)
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *Listener) record(ctx context.Context, a announcement) {
	store, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	if err := l.store(store, a); err != nil && ctx.Err() == nil {
		l.log.Error("the holder of a virtual address is not stored", "port", a.port, "mac", a.mac, "address", a.ip, "error", err)
	}
}
