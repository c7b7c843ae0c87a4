package store

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
)

func TestAnExternalAddressIsProbedBeforeItsFirstUse(t *testing.T) {
	t.Parallel()
	var holder func(netip.Addr) model.MAC
	var probed []netip.Addr
	c := config(t)
	c.AddressHolder = func(_ context.Context, _ string, ip netip.Addr) model.MAC {
		probed = append(probed, ip)
		return holder(ip)
	}
	f := open(t, c)
	f.at(f.Create(ctx(t), pool("net", 8)))
	allocate := func(i int, written netip.Addr) (netip.Addr, error) {
		probed = nil
		o, _, err := f.PutAllocating(ctx(t), Write{New: addressUser(i, written)})
		if err != nil {
			return netip.Addr{}, err
		}
		_, ip := externalAddress(o)
		return ip, nil
	}
	ownMAC := func(ip netip.Addr) model.MAC { return model.MAC{2, 0, 0, 0, 0, ip.As4()[3]} }

	holder = func(ip netip.Addr) (mac model.MAC) {
		if len(probed) < 3 {
			mac = ownMAC(ip)
		}
		return mac
	}
	for i, kind := range []string{"router", "floating IP"} {
		if ip, err := allocate(i, netip.Addr{}); err != nil || len(probed) != 3 || ip != probed[2] || ip == probed[0] || ip == probed[1] {
			t.Errorf("a %s got %s after probes of %s: %v", kind, ip, probed, err)
		}
	}

	holder = ownMAC
	_, err := allocate(3, netip.Addr{})
	if refused, ok := errors.AsType[*AllocationError](err); !ok || !refused.Exhausted || !strings.Contains(err.Error(), ownMAC(probed[0]).String()) {
		t.Errorf("hosts have all addresses: %v", err)
	}
	if _, err := allocate(4, probed[0]); err != nil || len(probed) > 0 {
		t.Errorf("a written address: probes of %s, %v", probed, err)
	}

	routed := pool("routed", 8)
	routed.FloatingPool = model.IPPool{Start: netip.MustParseAddr("198.18.0.1"), End: netip.MustParseAddr("198.18.0.1")}
	f.at(f.Create(ctx(t), routed))
	if _, _, err := f.PutAllocating(ctx(t), Write{New: &model.FloatingIP{ID: "routed", NetworkName: "routed"}}); err != nil || len(probed) > 0 {
		t.Errorf("an address of a floatingPool: probes of %s, %v", probed, err)
	}

	holder = func(netip.Addr) model.MAC { return model.MAC{2, 0, 0, 0, 0, 1} }
	if ip, err := allocate(6, netip.Addr{}); err != nil || ip != probed[0] {
		t.Errorf("behind proxy ARP: %s after probes of %s: %v", ip, probed, err)
	}
}

func TestAnAddressForWhichOneHostRespondsIsAllocatedWithAWarning(t *testing.T) {
	t.Parallel()
	network := pool("net", 8)
	network.GatewayIP = network.IPPool.End.Next()
	host := model.MAC{2, 0, 0, 0, 0, 1}
	var gateway model.MAC
	c := config(t)
	c.AddressHolder = func(_ context.Context, _ string, ip netip.Addr) model.MAC {
		if ip == network.GatewayIP {
			return gateway
		}
		return host
	}
	f := open(t, c)
	f.at(f.Create(ctx(t), network))
	for i, mac := range []model.MAC{host, {2, 0, 0, 0, 0, 2}} {
		gateway = mac
		var warning string
		_, _, err := f.PutAllocating(WithWarnings(ctx(t), func(text string) { warning = text }), Write{New: addressUser(i, netip.Addr{})})
		if err != nil || strings.Contains(warning, host.String()) != (gateway != host) {
			t.Errorf("the gateway has %s: warning %q, %v", gateway, warning, err)
		}
	}
}
