package respond

import (
	"errors"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// connection translates between a bridge's OpenFlow messages and a responder.
type connection struct {
	bridge  string
	send    func(openflow.Message) error
	packets *prometheus.CounterVec // by result

	mu        sync.Mutex
	responder all.AgentResponder
}

func (c *connection) tick() error {
	c.mu.Lock()
	r := c.responder.Tick(time.Now())
	c.mu.Unlock()
	return c.execute(r)
}

func (c *connection) packet(in openflow.PacketIn) error {
	c.mu.Lock()
	r := c.responder.React(packetOf(in), time.Now())
	c.mu.Unlock()
	c.packets.WithLabelValues(string(r.Result)).Inc()
	return c.execute(r)
}

func packetOf(in openflow.PacketIn) all.AgentPacket {
	return all.AgentPacket{
		InPort: in.InPort, Frame: in.Data, Register: in.Address,
		Record: in.Userdata, Subject: handlers.Subject(in.Metadata), Registers: in.Registers,
	}
}

func (c *connection) execute(r all.AgentReaction) error {
	for _, out := range r.Outputs {
		if err := c.sendEncoded(c.packetOut(out.InPort, out.Actions, out.Frame)); err != nil {
			return err
		}
	}
	for _, rule := range r.Rules {
		if err := c.sendEncoded(openflow.AddTemporary(rule)); err != nil {
			return err
		}
	}
	return nil
}

func (c *connection) packetOut(inPort uint32, actions []flow.Action, frame []byte) (openflow.Message, error) {
	switch {
	case inPort != 0:
		return openflow.PacketFrom(inPort, actions, frame)
	case c.bridge == model.BridgeGateway:
		return openflow.PacketFrom(flow.Local.Number, handlers.AsController(actions), frame)
	}
	return openflow.PacketThrough(actions, frame)
}

func (c *connection) sendEncoded(m openflow.Message, err error) error {
	if errors.Is(err, openflow.ErrTooLarge) { // a guest must not be able to end the connection
		return nil
	}
	if err != nil {
		return err
	}
	return c.send(m)
}
