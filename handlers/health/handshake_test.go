package health

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// scripted is a member that responds to each SYN with the next of some segments. Their Ack counts
// from the SYN's Seq, and nil stands for a lost packet.
type scripted struct {
	checker   *Checker
	responses []*layers.TCP
	got       []string
}

func (m *scripted) PacketThrough(_ context.Context, sw model.DPID, _ []flow.Action, frame []byte) error {
	d, _ := packet.ParseIPv4(frame)
	in := d.TCP()
	switch {
	case in.RST:
		m.got = append(m.got, "RST")
	case in.FIN:
		m.got = append(m.got, "FIN")
	case in.SYN:
		m.got = append(m.got, "SYN")
	default:
		m.got = append(m.got, "ACK")
	}
	if !in.SYN || len(m.responses) == 0 {
		return nil
	}
	out := m.responses[0]
	if m.responses = m.responses[1:]; out == nil {
		return nil
	}
	out.Ack, out.SrcPort, out.DstPort = out.Ack+in.Seq, out.SrcPort+in.DstPort, in.SrcPort
	response, err := packet.IP{Link: packet.Ethernet{Dst: d.Link.Src}, Src: d.Dst, Dst: d.Src, Protocol: flow.ProtoTCP, TTL: 64}.Frame(out, nil)
	m.checker.HandlePacketIn(sw, 1, response)
	return err
}

func TestHandshakeSurvivesLossAndIgnoresOtherConnections(t *testing.T) {
	accept := func() *layers.TCP { return &layers.TCP{SYN: true, ACK: true, Ack: 1} }
	for name, c := range map[string]struct {
		responses []*layers.TCP
		sent      []string
		err       error
	}{
		"lost SYN":       {[]*layers.TCP{nil, accept()}, []string{"SYN", "SYN", "ACK", "FIN", "RST"}, nil},
		"old connection": {[]*layers.TCP{{ACK: true, Ack: 99}, accept()}, []string{"SYN", "RST", "SYN", "ACK", "FIN", "RST"}, nil},
		"old reset":      {[]*layers.TCP{{RST: true, ACK: true, Ack: 99}, accept()}, []string{"SYN", "SYN", "ACK", "FIN", "RST"}, nil},
		"refused":        {[]*layers.TCP{{RST: true, ACK: true, Ack: 1}}, []string{"SYN"}, errRefused},
		"other port":     {[]*layers.TCP{{SYN: true, ACK: true, Ack: 1, SrcPort: 1}}, []string{"SYN", "SYN", "SYN"}, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &scripted{responses: c.responses}
			m.checker = New(Config{Sender: m})
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			from := loadbalancer.Source{Switch: 0xa1, Router: handlertest.RouterMAC, IP: first.Prev()}
			err := m.checker.check(ctx, from, nextPort(0), first, model.HealthCheck{Type: model.CheckTCP, Port: new(int32(80))})
			if !errors.Is(err, c.err) || !slices.Equal(m.got, c.sent) {
				t.Errorf("%s: sent %v and ended with %v, want %v and %v", name, m.got, err, c.sent, c.err)
			}
		})
	}
}
