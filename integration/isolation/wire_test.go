package isolation

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/netns"
)

// wire holds the far ends of all VM interfaces and uplinks, with one packet socket for all of them.
// It records where each frame arrives, and is the hub of each physical network. A Linux bridge would
// do for that only until a faulty pipeline joins two LANs: the loop would drown the test.
type wire struct {
	ns      *netns.NS
	socket  int
	indexes map[string]int
	names   map[int]string
	hubs    map[string][]string // the uplinks of each physical network
	buffer  []byte

	answersProbes bool // of the upstream router

	arrivals  [][]arrival       // by frame id
	errors    map[int][]arrival // of the ICMP errors that quote a frame
	lastCopy  map[int][]byte    // of each frame, as it has arrived
	responses map[int][]string  // where DNS responses to a frame have arrived, and what they say
}

type arrival struct {
	place string
	src   mac
	srcIP netip.Addr // only of IPv6
}

func uplinkName(node, lan string) string { return node + "-" + lan }

// place names an interface, and the tags that a frame has there.
func place(intf string, tags []int) string {
	for _, tag := range tags {
		intf += fmt.Sprint(".", tag)
	}
	return intf
}

// reception names a VM, and the source MAC and IPv6 source address that a frame has there.
func reception(vm string, src mac, ip netip.Addr) string {
	if ip.Is6() {
		return fmt.Sprintf("%s<%s,%s", vm, src, ip)
	}
	return vm + "<" + src.String()
}

func openWire(ns *netns.NS, hubs map[string][]string) (*wire, error) {
	w := &wire{ns: ns, indexes: map[string]int{}, names: map[int]string{}, hubs: hubs, errors: map[int][]arrival{}, buffer: make([]byte, 2048)}
	w.responses = map[int][]string{}
	w.lastCopy = map[int][]byte{}
	if err := w.readInterfaces(); err != nil {
		return nil, err
	}
	err := ns.Do(func() (err error) {
		all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
		w.socket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, int(all))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	err = errors.Join(
		unix.SetsockoptInt(w.socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20),
		unix.SetsockoptInt(w.socket, unix.SOL_PACKET, unix.PACKET_AUXDATA, 1),
		unix.SetsockoptInt(w.socket, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
		unix.SetsockoptTimeval(w.socket, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 50_000}))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("configure packet socket: %w", err), w.close())
	}
	return w, nil
}

func (w *wire) readInterfaces() error {
	return w.ns.Do(func() error {
		interfaces, err := net.Interfaces()
		for _, i := range interfaces {
			w.indexes[i.Name], w.names[i.Index] = i.Index, i.Name
		}
		return err
	})
}

func (w *wire) close() error { return unix.Close(w.socket) }

// newID returns the id of the next frame.
func (w *wire) newID() int {
	w.arrivals = append(w.arrivals, nil)
	return len(w.arrivals) - 1
}

// send sends a frame from its origin and returns its id.
func (w *wire) send(f frame) (int, error) {
	id := w.newID()
	if f.pod != nil {
		return id, w.write(f.encode(id), f.pod.podName())
	}
	if f.vm != nil {
		return id, w.write(f.encode(id), f.vm.name)
	}
	return id, w.write(f.encode(id), w.hubs[f.lan]...)
}

func (w *wire) write(data []byte, interfaces ...string) error {
	for _, name := range interfaces {
		if err := unix.Sendto(w.socket, data, 0, &unix.SockaddrLinklayer{Ifindex: w.indexes[name]}); err != nil {
			return fmt.Errorf("send on %s: %w", name, err)
		}
	}
	return nil
}

// places returns where a frame has arrived so far, sorted, with an entry for each copy.
func (w *wire) places(id int) []string {
	var places []string
	for _, a := range w.arrivals[id] {
		places = append(places, a.place)
	}
	slices.Sort(places)
	return places
}

// receptions is places with the source that each VM has seen.
func (w *wire) receptions(id int) []string {
	var all []string
	for _, a := range w.arrivals[id] {
		if strings.HasPrefix(a.place, vmPrefix) {
			a.place = reception(a.place, a.src, a.srcIP)
		}
		all = append(all, a.place)
	}
	slices.Sort(all)
	return all
}

// receiveUntil handles frames until done reports true or the time is up.
func (w *wire) receiveUntil(limit time.Duration, done func() bool) error {
	control := make([]byte, 64)
	for deadline := time.Now().Add(limit); !done() && time.Now().Before(deadline); {
		n, controlLen, _, from, err := unix.Recvmsg(w.socket, w.buffer, control, 0)
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		data, err := restoreTag(w.buffer[:n], control[:controlLen])
		if err != nil {
			return err
		}
		if err := w.handle(w.names[from.(*unix.SockaddrLinklayer).Ifindex], data); err != nil {
			return err
		}
	}
	return nil
}

// restoreTag puts back the outer VLAN tag, which Linux moves into the auxiliary data (packet(7)).
func restoreTag(data, control []byte) ([]byte, error) {
	var aux unix.TpacketAuxdata
	if _, err := binary.Decode(control[unix.CmsgLen(0):], binary.NativeEndian, &aux); err != nil {
		return nil, fmt.Errorf("decode auxiliary data: %w", err)
	}
	if aux.Status&unix.TP_STATUS_VLAN_VALID == 0 {
		return data, nil
	}
	tag := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, typeVLAN), aux.Vlan_tci)
	return slices.Concat(data[:12], tag, data[12:]), nil
}

// isICMPError examines a frame from its EtherType on.
func isICMPError(rest []byte) bool {
	if binary.BigEndian.Uint16(rest) == typeIPv6 {
		const nextHeaderAt, typeAt = 2 + 6, 2 + 40
		return rest[nextHeaderAt] == unix.IPPROTO_ICMPV6 && rest[typeAt] < echoRequest
	}
	const protocolAt, icmp = 2 + 9, 1
	return binary.BigEndian.Uint16(rest) == typeIPv4 && rest[protocolAt] == icmp
}

// handle records a frame and, if it left a node by an uplink, repeats it to the other nodes. It
// ignores what kvnet itself sends, such as announcements.
func (w *wire) handle(intf string, data []byte) error {
	if intf == vtepInterface {
		intf, data = decapsulate(data)
	}
	id, ok := idOf(data)
	if !ok && w.answersProbes {
		return w.answerProbe(intf, data)
	}
	if !ok {
		w.recordResponse(intf, data)
		return nil
	}
	var tags []int
	rest := data[12:]
	for ; binary.BigEndian.Uint16(rest) == typeVLAN; rest = rest[4:] {
		tags = append(tags, int(binary.BigEndian.Uint16(rest[2:])&0xfff))
	}
	a := arrival{place: place(intf, tags), src: mac(data[6:12])}
	if binary.BigEndian.Uint16(rest) == typeIPv6 {
		const sourceAt = 2 + 8
		a.srcIP = netip.AddrFrom16([16]byte(rest[sourceAt:]))
	}
	var looped bool
	if isICMPError(rest) {
		looped, w.errors[id] = slices.Contains(w.errors[id], a), append(w.errors[id], a)
	} else {
		looped, w.arrivals[id] = slices.Contains(w.arrivals[id], a), append(w.arrivals[id], a)
		w.lastCopy[id] = slices.Clone(data)
	}
	for _, uplinks := range w.hubs {
		if slices.Contains(uplinks, intf) && !looped {
			return w.write(data, where(uplinks, func(u string) bool { return u != intf })...)
		}
	}
	return nil
}
