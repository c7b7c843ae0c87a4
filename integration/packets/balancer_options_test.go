package packets

import (
	"errors"
	"net/http"
	"net/netip"
	"syscall"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// Members listen on another port than the balancer, also for clients in their own network.
func (w *balancerWorld) targetPort() {
	b := w.balancer()
	shop := portRule("TCP", 8000)
	shop["targetPort"] = 80
	b.rules = []map[string]any{shop}
	w.serveFirst(b)
	for name, seen := range map[string]func() (netip.AddrPort, error){
		"outside": func() (netip.AddrPort, error) {
			return w.askTCP(w.within(soon), w.ext.NS, 0, netip.AddrPortFrom(firstFIP, 8000))
		},
		"in another network": func() (netip.AddrPort, error) {
			return w.askTCP(w.within(soon), w.Host(w.other.name).NS, 0, netip.AddrPortFrom(w.vip(250), 8000))
		},
		"in the members' network": func() (netip.AddrPort, error) {
			return w.askTCP(w.within(soon), w.Host(w.members[2].name).NS, 0, netip.AddrPortFrom(w.vip(250), 8000))
		},
	} {
		if _, err := seen(); err != nil {
			w.t.Errorf("a client %s: %v", name, err)
		}
	}
}

// A client with session affinity stays with its member when another one comes, and leaves it when
// it goes.
func (w *balancerWorld) sessionAffinity() {
	b := w.balancer()
	b.affinity = 60
	w.serveFirst(b)
	first := w.askOutside(10, firstFIP)
	if len(first) != 1 {
		w.t.Fatalf("one client got the members %v", first)
	}
	b.setMembers(w.members...)
	w.update(b)
	w.waitGroups(gw1, b.members)
	if again := w.askOutside(10, firstFIP); len(again) != 1 || again[only(again)] != first[only(first)] || only(again) != only(first) {
		w.t.Errorf("after another member has come, the client of %v got %v", first, again)
	}
	for i, v := range w.members {
		if v.name == only(first) {
			b.setMembers(append(w.members[:i:i], w.members[i+1:]...)...)
		}
	}
	w.update(b)
	w.waitGroups(gw1, b.members)
	if left := w.askOutside(10, firstFIP); len(left) != 1 || only(left) == only(first) {
		w.t.Errorf("after its member has gone, the client of %v got %v", first, left)
	}
}

func only(counts map[string]int) string {
	for name := range counts {
		return name
	}
	return ""
}

// A balancer without members refuses connections, and a member that is gone has its clients reset.
func (w *balancerWorld) refusal() {
	b := w.balancer()
	w.serveFirst(b)
	var connections []*probe.Connection
	for range 10 {
		connections = append(connections, w.open(firstFIP))
	}
	for _, v := range w.members[:2] {
		path := server.ObjectPath("port", v.mac)
		w.Must(w.ctx, http.MethodDelete, path, nil)
		w.t.Cleanup(func() {
			w.writePort(http.MethodPost, server.NetworkingPath+"/port", v, lab.BridgeDPID(v.worker, lab.BrInt).String())
		})
	}
	w.waitGroups(gw1, nil)
	for i, c := range connections {
		if err := c.Echo("still there?", soon); !errors.Is(err, syscall.ECONNRESET) {
			w.t.Errorf("connection %d to a member that is gone: %v, want a reset", i, err)
		}
	}
	for name, err := range map[string]error{
		"outside":                 w.try(w.ext, firstFIP),
		"in another network":      w.try(w.Host(w.other.name), w.vip(250)),
		"in the members' network": w.try(w.Host(w.members[2].name), w.vip(250)),
	} {
		if !errors.Is(err, syscall.ECONNREFUSED) {
			w.t.Errorf("a client %s: %v, want a refusal", name, err)
		}
	}
}

// try connects to port 80.
func (w *balancerWorld) try(from *lab.Host, address netip.Addr) error {
	_, err := w.askTCP(w.within(soon), from.NS, 0, netip.AddrPortFrom(address, 80))
	return err
}
