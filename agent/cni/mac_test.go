package cni

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/internal/pause"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testsample"
)

const leaderAssignsMACs = "ovs-vsctl set open_vswitch . external_ids:kvnet-term=7 external_ids:kvnet-mac-term=7"

func TestALauncherGetsTheMACThatTheLeaderSends(t *testing.T) {
	const mac = "02:00:00:00:00:09"
	w := newWorker(t)
	for i, response := range []string{
		"set interface $port external_ids:kvnet-mac=" + mac,
		"set interface $port external_ids:kvnet-mac=none",
		"set open_vswitch . external_ids:kvnet-term=8", // an earlier release leads now
	} {
		w.sh(leaderAssignsMACs)
		c := w.newPod(fmt.Sprint("virt-launcher-", i))
		var result []byte
		var err error
		var adding sync.WaitGroup
		adding.Go(func() { result, err = w.CNI(w.ctx, "ADD", c) })
		const find = "ovs-vsctl --bare --columns=name find interface external_ids:kvnet-mac-request=true"
		testenv.Until(t, "the request", func() bool { return w.sh(find) != "" })
		w.sh("port=$(" + find + "); ovs-vsctl " + response)
		adding.Wait()
		w.must(err)
		for _, text := range []string{string(result), w.in(c.Container, "ip link show eth0")} {
			if strings.Contains(text, mac) != strings.Contains(response, mac) {
				t.Errorf("after %q: %s", response, text)
			}
		}
		w.run("DEL", c)
	}
}

func TestALauncherFailsWithARefusalOfFormat1(t *testing.T) {
	var ids map[string]string
	w := newWorker(t)
	w.must(json.Unmarshal(testsample.Read(t, "../../southbound/externalids/testdata/format-1-mac-refusal.json"), &ids))
	w.sh(leaderAssignsMACs)
	for i, args := range []string{"", ";MAC=02:00:00:00:00:07"} {
		c := w.newPod(fmt.Sprint("virt-launcher-", i))
		c.Args += args
		var err error
		var adding sync.WaitGroup
		adding.Go(func() { _, err = w.CNI(w.ctx, "ADD", c) })
		const find = "ovs-vsctl --bare --columns=name find interface external_ids:kvnet-mac-request=true"
		testenv.Until(t, "the request", func() bool { return w.sh(find) != "" })
		command := "ovs-vsctl --no-wait set interface $(" + find + ")"
		for key, value := range ids {
			command += fmt.Sprintf(" 'external_ids:%s=%q'", key, value)
		}
		w.sh(command)
		adding.Wait()
		failure, ok := errors.AsType[*types.Error](err)
		if !ok || failure.Code != types.ErrTryAgainLater || !strings.Contains(failure.Msg, "node w2 does not have the uplink lan") {
			t.Errorf("got %v, want code 11 and the leader's reason", err)
		}
		w.expectPorts("after the refusal")
	}
}

func TestOnlyALauncherWaitsForALeaderThatResponds(t *testing.T) {
	w := newWorker(t)
	ports := []string{w.add(w.newPod("virt-launcher-old"))}
	w.sh(leaderAssignsMACs)
	ports = append(ports, w.add(w.newPod("web")))
	if !testing.Short() {
		w.expectError("ADD", w.newPod("virt-launcher-new"), types.ErrTryAgainLater, "has sent no MAC")
	}
	w.expectPorts("at the end", ports...)
}

// respondToAll responds as a leader does, until the test ends.
func (w *worker) respondToAll(mac string) {
	script := `for port in $(ovs-vsctl --bare --columns=name find interface external_ids:kvnet-mac-request=true); do
		echo "-- --if-exists set interface $port external_ids:kvnet-mac=` + mac + `"; done | xargs -r ovs-vsctl --no-wait`
	var running sync.WaitGroup
	w.t.Cleanup(running.Wait)
	running.Go(func() {
		for pause.For(w.t.Context(), 100*time.Millisecond) {
			_, _ = w.Shell(w.t.Context(), script) // a failure shows in the plugins' results
		}
	})
}

func TestALauncherWithAMACWaitsUntilTheLeaderKnowsItsPod(t *testing.T) {
	const own = "02:00:00:00:00:07"
	w := newWorker(t)
	w.add(w.newPod("first")) // OVSDB shows the leader from now on
	w.sh(leaderAssignsMACs)
	c := w.newPod("virt-launcher-fixed")
	c.Args += ";MAC=" + own
	impatient := c
	impatient.Args += shortLeaderTimeout
	w.expectError("ADD", impatient, types.ErrTryAgainLater, "find the pod in a VirtualMachineInstance")
	w.respondToAll("02:00:00:00:00:09")
	w.add(c)
	if link := w.in(c.Container, "ip link show eth0"); !strings.Contains(link, own) {
		t.Errorf("the interface has lost its MAC: %s", link)
	}
}

func TestOnlyAFewPluginsWaitForAMAC(t *testing.T) {
	const pods = 2 * maxWaiting
	w := newWorker(t)
	w.add(w.newPod("first"))
	w.sh(leaderAssignsMACs)
	results := w.addAtOnce(pods)
	for range pods - maxWaiting {
		if err := <-results; err == nil || !strings.Contains(err.Error(), "waiting already") {
			t.Fatalf("got %v, want a refusal because others wait", err)
		}
	}
	w.respondToAll("none")
	w.must(<-results)
}

func TestTwentyLaunchersStartTogether(t *testing.T) {
	testenv.Alone(t)
	w := startWorker(t)
	w.add(w.newPod("first"))
	w.sh(leaderAssignsMACs)
	w.respondToAll("none")
	results := w.addAtOnce(20)
	for range cap(results) {
		w.must(<-results)
	}
}
