package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/oftest"
)

// boots is how many VMs ask for their addresses. They are on one worker, whose br-int is
// played by this process.
const boots = 1000

// measureDHCP has VMs ask one after another, and then all at once.
func (b *Bench) measureDHCP(ctx context.Context) (f figure, err error) {
	s, _, stop, err := b.startServer(ctx, "")
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	d, err := newPlayedWorker(ctx, s)
	if err != nil {
		return f, err
	}
	defer d.sw.Disconnect()

	var offers times
	for i := range boots {
		began, before := time.Now(), d.sw.Counts().PacketOuts
		if err := d.ask(i, layers.DHCPMsgTypeDiscover); err != nil {
			return f, err
		}
		if err := d.answered(ctx, before+1); err != nil {
			return f, err
		}
		offers = append(offers, time.Since(began))
	}
	began, before := time.Now(), d.sw.Counts().PacketOuts
	for i := range boots {
		if err := d.ask(i, layers.DHCPMsgTypeDiscover); err != nil {
			return f, err
		}
	}
	// A client asks for the address when it has an offer.
	told := map[uint32]int{}
	for n := 0; n < 2*boots; {
		if err := d.answered(ctx, before+n+1); err != nil {
			return f, err
		}
		for _, out := range d.sw.PacketOuts()[before+n:] {
			n++
			if told[out.Port]++; told[out.Port] > 1 {
				continue // the address is the VM's
			}
			if err := d.ask(int(out.Port)-1, layers.DHCPMsgTypeRequest); err != nil {
				return f, err
			}
		}
	}
	burst := time.Since(began)
	return figure{part: "o", ratio: fmt.Sprintf("%d VMs that boot at once all have an address after %.2f of the 5 s that it may take", boots, over(burst, 5*time.Second)),
		details: []string{"DISCOVER to OFFER, one VM after another: " + offers.percentiles()}}, nil
}

// playedWorker is the br-int of a worker with VMs at its ports 1, 2, ….
type playedWorker struct {
	sw      *oftest.Switch
	cookies map[model.MAC]uint64 // of the rule that brings each VM's requests to the server
}

func newPlayedWorker(ctx context.Context, s *server.Server, groups ...string) (*playedWorker, error) {
	name := worker(0)
	var vms []string
	for i := range boots {
		vms = append(vms, fmt.Sprintf("tap%d", i))
	}
	d := &playedWorker{sw: oftest.New(lab.BridgeDPID(name, lab.BrInt), vms...)}
	if err := s.Write(ctx, http.MethodPost, server.NodePath, map[string]any{"nodes": []any{map[string]any{
		"hostname": name, "type": model.NodeWorker, "managementIp": fleetAddress(0), "dataIp": fleetAddress(0), "integrationBridge": d.sw.DPID().String()}}}); err != nil {
		return nil, err
	}
	body := network("flat", "10.1.0")
	body["cidr"] = "10.1.0.0/16"
	if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/network", body); err != nil {
		return nil, err
	}
	for i := range boots {
		if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/port", map[string]any{"vmName": fmt.Sprintf("vm-%d", i), "networkId": "flat",
			"macAddress": mac(0x02, i).String(), "ipAddress": address(10<<24|1<<16, 10+i).String(), "deviceId": d.sw.DPID().String(), "securityGroups": groups}); err != nil {
			return nil, err
		}
	}
	c, err := net.Dial("tcp", s.OpenFlow)
	if err != nil {
		return nil, fmt.Errorf("connect the worker: %w", err)
	}
	go func() { _ = d.sw.Serve(c) }() // until it is disconnected
	return d, eventually(ctx, "requests come to the server", func() (bool, error) {
		cookies, rules := d.sw.Cookies(), d.sw.Rules()
		d.cookies = map[model.MAC]uint64{}
		for i, r := range rules {
			if r.Table == flow.TableGwMetered && r.Match.IPProto == flow.ProtoUDP && len(rules) == len(cookies) {
				d.cookies[r.Match.EthSrc] = cookies[i]
			}
		}
		return len(d.cookies) == boots && slices.Equal(cookies, d.sw.Cookies()), nil
	})
}

// ask sends a request of the i-th VM.
func (d *playedWorker) ask(i int, kind layers.DHCPMsgType) error {
	m := mac(0x02, i)
	b := gopacket.NewSerializeBuffer()
	err := gopacket.SerializeLayers(b, gopacket.SerializeOptions{FixLengths: true},
		&layers.Ethernet{SrcMAC: m[:], DstMAC: layers.EthernetBroadcast, EthernetType: layers.EthernetTypeIPv4},
		&layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolUDP, SrcIP: net.IPv4zero, DstIP: net.IPv4bcast},
		&layers.UDP{SrcPort: 68, DstPort: 67},
		&layers.DHCPv4{Operation: layers.DHCPOpRequest, HardwareType: layers.LinkTypeEthernet, HardwareLen: 6, Xid: uint32(i), ClientHWAddr: m[:],
			Options: layers.DHCPOptions{layers.NewDHCPOption(layers.DHCPOptMessageType, []byte{byte(kind)}), layers.NewDHCPOption(layers.DHCPOptEnd, nil)}})
	if err != nil {
		return fmt.Errorf("make a DHCP request: %w", err)
	}
	d.sw.PacketIn(uint32(i+1), flow.TableGwMetered, d.cookies[m], b.Bytes())
	return nil
}

// answered waits until the server has sent n frames in all.
func (d *playedWorker) answered(ctx context.Context, n int) error {
	deadline := time.Now().Add(10 * time.Second)
	for d.sw.Counts().PacketOuts < n {
		if time.Now().After(deadline) {
			return fmt.Errorf("%d of %d answers came in time", d.sw.Counts().PacketOuts, n)
		}
		if err := pause(ctx, 20*time.Microsecond); err != nil {
			return err
		}
	}
	return nil
}
