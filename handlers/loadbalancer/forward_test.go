package loadbalancer_test

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
)

const snatIP = "172.16.0.100"

// share adds load balancer n and its floating IP "f<n>" on a shared address.
func share(l *handlertest.Lab, n int, address string, rules ...model.LoadBalancerRule) {
	l.T.Helper()
	vip := fmt.Sprint("10.10.0.", 200+n)
	put(l, balancer(fmt.Sprint("shared", n), "net1", vip, []string{"10.10.0.11"}, rules...), groupID+uint32(n))
	f := floatingIP(fmt.Sprint("f", n), "r1", address, vip)
	f.ShareAddress = true
	l.Put(f)
}

func wantPorts(l *handlertest.Lab, id, want string) {
	l.T.Helper()
	db := l.DB.Snapshot().View
	if got := strings.Join(loadbalancer.ForwardedPorts(db, db.FloatingIP(id)), ", "); got != want {
		l.T.Errorf("floating IP %s forwards %q, want %q", id, got, want)
	}
}

func TestAPortOfASharedAddressGoesToTheOldestFloatingIP(t *testing.T) {
	for _, address := range []string{snatIP, "172.16.0.150"} {
		l := newLab(t)
		share(l, 3, address, tcp(8003, 8005), other("ICMP"))
		share(l, 2, address, tcp(8000, 8009), udp(8004, 8004), other("ICMP"))
		share(l, 1, address, tcp(8009, 8009))
		wantPorts(l, "f3", "ICMP, TCP 8003-8005")
		wantPorts(l, "f2", "TCP 8000-8002, TCP 8006-8009, UDP 8004")
		wantPorts(l, "f1", "")
		l.Has("a clash", "TCP port 8009 of "+address+", which the older floating IP f2 forwards")
		l.Delete(model.KindFloatingIP, "f2")
		wantPorts(l, "f1", "TCP 8009")
		l.HasNot("no clash", "which the older")
	}
}

func TestAllFloatingIPsOfAnAddressMustShareIt(t *testing.T) {
	const address = "172.16.0.150"
	l := newLab(t)
	whole := floatingIP("whole", "r1", address, "10.10.0.200")
	l.Put(whole)
	share(l, 1, address, tcp(81, 81))
	wantPorts(l, "f1", "")
	l.Has("after one that does not share", "address 172.16.0.150, which is in use by floating IP whole")

	l.Delete(model.KindFloatingIP, "whole")
	l.Put(floatingIP("late", "r1", address, "10.10.0.200"))
	share(l, 2, address, tcp(82, 82))
	l.Has("before one that does not share", "address 172.16.0.150, which is in use by floating IP f1")
	wantPorts(l, "f1", "TCP 81")
	wantPorts(l, "f2", "TCP 82")
}

func TestSNATKeepsARangeOfPorts(t *testing.T) {
	l := newLab(t)
	share(l, 1, snatIP, tcp(2222, 2222), udp(51820, 51820))
	l.Has("TCP", "nat(src=172.16.0.100:2223-65535)")
	l.Has("UDP", "nat(src=172.16.0.100:1024-51819)")
	share(l, 2, snatIP, tcp(3000, 65535))
	wantPorts(l, "f2", "TCP 3000-65535")
	l.Has("the longest gap", "nat(src=172.16.0.100:1024-2221)")
	share(l, 3, snatIP, tcp(1, 2000))
	wantPorts(l, "f2", "TCP 3000-64511")
	l.Has("no gap", "nat(src=172.16.0.100:64512-65535)")
	l.Has("no gap", "TCP ports 64512 to 65535 of 172.16.0.100, which SNAT needs")
}

func TestAnotherForwardedPortRecomputesNoOtherFloatingIP(t *testing.T) {
	l := newLab(t)
	share(l, 1, snatIP, tcp(81, 81))
	for _, owner := range l.Computes(func() { share(l, 2, snatIP, tcp(82, 82)) }) {
		if strings.HasSuffix(string(owner), "/fip/f1") {
			t.Errorf("%s is recomputed", owner)
		}
	}
}
