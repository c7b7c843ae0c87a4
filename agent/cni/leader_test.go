package cni

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/integration/lab"
)

// OpenFlow 1.3 messages: a hello, and a request for the role master.
const (
	hello     = "\x04\x00\x00\x08\x00\x00\x00\x01"
	askMaster = "\x04\x18\x00\x18\x00\x00\x00\x02" + "\x00\x00\x00\x02\x00\x00\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x01"
)

// lead becomes the controller and master of br-int, and returns without waiting for OVSDB to show it.
func (w *worker) lead() {
	w.t.Helper()
	var l net.Listener
	w.must(w.NS.Do(func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:0"); return err }))
	w.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, hello+askMaster)
			_, _ = io.Copy(io.Discard, conn) // until the switch ends
			_ = conn.Close()
		}
	}()
	w.sh(fmt.Sprintf(`ovs-vsctl set bridge br-int controller=@c external_ids:kvnet=c1 -- --id=@c create controller \
		target='"tcp:%s"' connection_mode=out-of-band inactivity_probe=0 external_ids:kvnet=c1
		ovs-ofctl -O OpenFlow13 add-flow br-int priority=0,actions=NORMAL`, l.Addr()))
}

func TestAMasterThatCannotBindThePortDoesNotCount(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*worker){
		"another controller": func(w *worker) { w.sh("ovs-vsctl clear controller br-int external_ids") },
		"OVSDB is stale":     func(w *worker) { w.must(w.KillSwitch()) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorker(t)
			c := w.newPod("web")
			w.run("STATUS", c)
			change(w)
			if role := w.sh("ovs-vsctl get controller br-int role"); role != "master" {
				t.Fatalf("OVSDB shows the role %s", role)
			}
			if testing.Short() {
				c.Args += shortLeaderTimeout
			}
			w.expectError("ADD", c, types.ErrTryAgainLater, "no kvnet server is connected")
			w.expectPorts("after the failed ADD")
		})
	}
}

// A socket-level load balancer changes the address in connect(2), as Linux does for 0.0.0.0.
func TestAMasterAtATranslatedAddressCounts(t *testing.T) {
	w := newWorker(t)
	target := strings.Replace(w.sh("ovs-vsctl get controller br-int target"), "127.0.0.1", "0.0.0.0", 1)
	w.sh("ovs-vsctl set controller br-int target='" + target + "'")
	w.add(w.newPod("first"))
	// These find OVSDB up to date, and wait for its next refresh.
	results := w.addAtOnce(2 * maxWaiting)
	for range cap(results) {
		w.must(<-results)
	}
}

// addAtOnce starts ADD for some new pods.
func (w *worker) addAtOnce(pods int) <-chan error {
	calls := make([]lab.CNICall, pods)
	for i := range calls {
		calls[i] = w.newPod(fmt.Sprint("virt-launcher-", i))
		calls[i].Args += longLeaderTimeout
	}
	results := make(chan error, pods)
	var running sync.WaitGroup
	w.t.Cleanup(running.Wait)
	for _, c := range calls {
		running.Go(func() {
			_, err := w.CNI(w.ctx, "ADD", c)
			results <- err
		})
	}
	return results
}

func TestOnlyAFewPluginsWaitForALeader(t *testing.T) {
	const pods = 20
	w := newWorker(t)
	w.sh("ovs-vsctl del-controller br-int")
	results := w.addAtOnce(pods)
	for range pods - maxWaiting {
		var failure *types.Error
		if err := <-results; !errors.As(err, &failure) || failure.Code != types.ErrTryAgainLater || !strings.Contains(failure.Msg, "waiting already") {
			t.Fatalf("got %v, want to be told to try again because others wait", err)
		}
	}
	w.expectPorts("without a leader")
	w.lead()
	for range maxWaiting {
		w.must(<-results)
	}
}

func TestDisconnectedFollowsTheKernel(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "[::1]"} {
		l, err := net.Listen("tcp", host+":0")
		if err != nil {
			t.Fatal(err)
		}
		target := "ssl:" + l.Addr().String()
		before := disconnected(target)
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		during := disconnected(target)
		_, _ = conn.Close(), l.Close()
		if after := disconnected(target); !before || during || !after {
			t.Errorf("%s: disconnected before, during and after a connection: %t, %t, %t", target, before, during, after)
		}
		if disconnected(strings.Replace(target, host, "server.example.net", 1)) {
			t.Error("a host name counts as disconnected")
		}
	}
}
