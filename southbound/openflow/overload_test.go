package openflow_test

import (
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

// slowObserver blocks a session's reader at a change of a port, as the state's lock does on an overloaded server.
type slowObserver struct {
	state.Observer
	release chan struct{}
}

func (o slowObserver) SwitchPortChanged(p model.SwitchPort) {
	<-o.release
	o.Observer.SwitchPortChanged(p)
}

// blockReader connects a gateway's switch, whose session reads nothing until release is called.
func blockReader(t *testing.T) (c *controller, r *raw, release func()) {
	observer := slowObserver{release: make(chan struct{})}
	c = asMaster(startOn(t, simtest.Listen(), func(cfg *openflow.Config) {
		observer.Observer = cfg.Observer
		cfg.Observer = observer
		cfg.Attend = func(model.DPID) bool { return true }
	}))
	r = dial(t, c)
	r.master()
	c.master(t, 8)
	port := make([]byte, 64)
	port[3] = 9
	port[16] = 'p'
	r.send(message(wire.TypePortStatus, 0, append(make([]byte, 8), port...)...))
	synctest.Wait()
	return c, r, func() { close(observer.release) }
}

func TestABusyReaderIsNoSilenceOfTheSwitch(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, _, release := blockReader(t)
		s := c.Session(8)
		time.Sleep(time.Minute)
		silent := c.db.Snapshot().Switch(8).Silent
		release()
		time.Sleep(time.Second)
		if silent || c.db.Snapshot().Switch(8).Silent || c.Session(8) != s {
			t.Error("the switch is blamed for the time in which its messages were not read")
		}
		time.Sleep(time.Minute)
		if c.Session(8) != nil {
			t.Error("the switch has responded to nothing since, and keeps its session")
		}
	})
}

func TestARoleRequestDoesNotTimeOutWhileItsResponseWaitsUnread(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, r, release := blockReader(t)
		s := c.Session(8)
		c.SetRole(openflow.Role{Master: true, Generation: 2})
		h, body := r.expect(wire.TypeRoleRequest)
		r.send(message(wire.TypeRoleReply, h.XID, body...))
		time.Sleep(time.Minute)
		release()
		time.Sleep(time.Second)
		if _, generation := s.Role(); generation != 2 || c.Session(8) != s {
			t.Errorf("the session has generation %d, and still exists: %t", generation, c.Session(8) == s)
		}
	})
}

func TestNoSessionBeginsBeforeAllEarlierOnesAreOver(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, _, release := blockReader(t)
		identify := func() *raw {
			r := dial(t, c)
			r.send(hello())
			h, _ := r.expect(wire.TypeFeaturesRequest)
			r.send(featuresReply(h.XID, 8))
			return r
		}
		identify()
		time.Sleep(time.Minute) // The second connection gives up waiting for the first.
		third := identify()
		time.AfterFunc(time.Second, release)

		began := time.Now()
		h, _ := third.expect(wire.TypeMultipartRequest)
		if time.Since(began) < time.Second {
			t.Error("the third session begins while the first has yet to report its end")
		}
		third.send(message(wire.TypeMultipartReply, h.XID, 0, 13, 0, 0, 0, 0, 0, 0))
		h, body := third.expect(wire.TypeRoleRequest)
		third.send(message(wire.TypeRoleReply, h.XID, body...))
		time.Sleep(time.Second)
		if sw := c.db.Snapshot().Switch(8); !sw.Connected {
			t.Errorf("the switch is connected, and its state is %+v", sw)
		}
	})
}
