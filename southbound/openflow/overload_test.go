package openflow_test

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/openflow/wire"
)

// lockedState blocks a session's reports once it is locked, as the state's lock does on an overloaded server.
type lockedState struct {
	state.Observer
	locked   atomic.Bool
	awaited  atomic.Bool // a report has met the lock
	unlocked chan struct{}
	unlock   func()
}

func (l *lockedState) wait() {
	if l.locked.Load() {
		l.awaited.Store(true)
		<-l.unlocked
	}
}

func (l *lockedState) SwitchChanged(d model.DPID, change func(*model.Switch)) {
	l.wait()
	l.Observer.SwitchChanged(d, change)
}

func (l *lockedState) SwitchPortChanged(p model.SwitchPort) {
	l.wait()
	l.Observer.SwitchPortChanged(p)
}

const (
	shortQueue = 8
	// One report waits for the lock, the next ones fill the queue, and the last waits for room.
	portsThatBlockTheReader = 1 + shortQueue + 1
)

// startLockable starts a leader whose switches are those of gateways or of workers.
func startLockable(t *testing.T, ln net.Listener, gateway bool) (*controller, *lockedState) {
	l := &lockedState{unlocked: make(chan struct{})}
	l.unlock = sync.OnceFunc(func() { close(l.unlocked) })
	c := asMaster(startOn(t, ln, func(cfg *openflow.Config) {
		l.Observer = cfg.Observer
		cfg.Observer = l
		cfg.QueueLen = shortQueue
		cfg.Attend = func(model.DPID) bool { return gateway }
	}))
	t.Cleanup(l.unlock)
	return c, l
}

// blockReader connects a gateway's switch, whose session reads nothing until release is called.
func blockReader(t *testing.T) (c *controller, r *raw, release func()) {
	c, lock := startLockable(t, simtest.Listen(), true)
	r = dial(t, c)
	r.master()
	c.master(t, 8)
	lock.locked.Store(true)
	port := make([]byte, 64)
	port[3] = 9
	port[16] = 'p'
	for range portsThatBlockTheReader {
		r.send(message(wire.TypePortStatus, 0, append(make([]byte, 8), port...)...))
	}
	synctest.Wait()
	return c, r, lock.unlock
}

// probingSwitch is switch 8, real or simulated. It disconnects if it receives nothing for 10 s.
type probingSwitch struct {
	addPort func(number uint32, name string)
	pause   func() (resume func())
}

// overload is a way in which a session meets the state's lock.
type overload struct {
	gateway       bool
	newPorts      uint32
	stall         bool // the switch stalls until it is reported as unresponsive
	newRole       bool
	readerBlocked bool // so requests get no responses
}

var overloads = map[string]overload{
	"a new port":              {newPorts: 1},
	"many ports of a worker":  {newPorts: portsThatBlockTheReader, readerBlocked: true},
	"many ports of a gateway": {gateway: true, newPorts: portsThatBlockTheReader, readerBlocked: true},
	"a new role":              {newRole: true, readerBlocked: true},
	"a stall of a gateway":    {gateway: true, stall: true},
}

// check holds the lock for some time. The session must survive that, and the state must then catch up.
func (o overload) check(t *testing.T, c *controller, lock *lockedState, sw probingSwitch, hold time.Duration) {
	s := c.master(t, 8)
	lock.locked.Store(true)
	for i := range o.newPorts {
		sw.addPort(10+i, fmt.Sprint("new", i))
	}
	generation := c.db.Snapshot().Switch(8).Generation
	if o.newRole {
		generation++
		c.SetRole(openflow.Role{Master: true, Generation: generation})
	}
	resume := func() {}
	if o.stall {
		resume = sw.pause()
	}
	eventually(t, "a report waits for the lock", lock.awaited.Load)
	resume()
	select {
	case <-s.Done():
		t.Fatal("the switch runs, and its session has ended")
	case <-time.After(hold):
	}
	// A syncer closes a session whose responses do not arrive.
	if !o.readerBlocked {
		if err := s.Barrier(until(t)); err != nil {
			t.Fatalf("while the state is locked: %v", err)
		}
	}

	lock.unlock()
	if err := s.Barrier(until(t)); err != nil {
		t.Fatalf("after the lock's release: %v", err)
	}
	eventually(t, "the state has caught up", func() bool {
		db := c.db.Snapshot()
		for i := range o.newPorts {
			if db.SwitchPort(8, fmt.Sprint("new", i)) == nil {
				return false
			}
		}
		return !db.Switch(8).Silent && db.Switch(8).Generation == generation
	})
}

func TestASwitchKeepsItsSessionWhileTheStateIsLocked(t *testing.T) {
	for name, o := range overloads {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c, lock := startLockable(t, simtest.Listen(), o.gateway)
				sw := oftest.New(8)
				sw.Connect(t, c.addr)
				o.check(t, c, lock, probingSwitch{
					addPort: func(number uint32, name string) { sw.AddPort(number, name, true) },
					pause:   func() func() { sw.Freeze(); return sw.Thaw },
				}, 5*time.Minute)
			})
		})
	}
}

func TestOpenVSwitchKeepsItsSessionWhileTheStateIsLocked(t *testing.T) {
	if testing.Short() {
		t.Skip("it outwaits the inactivity probe")
	}
	t.Parallel()
	for name, o := range overloads {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ovs := ovstest.Start(t)
			ovs.AddBridge("br0", 8)
			c, lock := startLockable(t, ovs.Listen(), o.gateway)
			ovs.SetController("br0", c.addr)
			o.check(t, c, lock, probingSwitch{
				addPort: func(number uint32, name string) {
					ovs.AddPort("br0", name, "type=patch", "options:peer=none", fmt.Sprint("ofport_request=", number))
				},
				pause: ovs.Pause,
			}, 17*time.Second)
		})
	}
}

func TestAStallThatEndsWhileTheStateIsLockedIsNotPublished(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, lock := startLockable(t, simtest.Listen(), true)
		sw := oftest.New(8)
		sw.Connect(t, c.addr)
		c.master(t, 8)
		lock.locked.Store(true)
		sw.Freeze()
		eventually(t, "the stall's report waits for the lock", lock.awaited.Load)
		sw.Thaw()
		time.Sleep(time.Second)
		before := c.db.Snapshot().Switch(8)
		lock.unlock()
		synctest.Wait()
		if c.db.Snapshot().Switch(8) != before {
			t.Error("the switch responds again, and was published as unresponsive")
		}
	})
}

func TestTheStateGetsAllReportsOfASessionBeforeItsEnd(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, lock := startLockable(t, simtest.Listen(), false)
		sw := oftest.New(8)
		sw.Connect(t, c.addr)
		s := c.master(t, 8)
		lock.locked.Store(true)
		sw.AddPort(10, "late", true)
		synctest.Wait()
		sw.Disconnect()
		synctest.Wait()
		lock.unlock()
		c.wait(t, "the session ends", func() bool { return c.downs[s] != nil })
		synctest.Wait()
		if db := c.db.Snapshot(); db.Switch(8).Connected || db.SwitchPort(8, "late") != nil {
			t.Errorf("the state has the switch %+v with the port %+v", db.Switch(8), db.SwitchPort(8, "late"))
		}
	})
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
		third.expect(wire.TypeMultipartRequest) // for the description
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
