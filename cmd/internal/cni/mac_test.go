package cni

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/internal/testenv"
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

func TestOnlyALauncherWithoutAMACWaitsForOne(t *testing.T) {
	w := newWorker(t)
	ports := []string{w.add(w.newPod("virt-launcher-old"))}
	w.sh(leaderAssignsMACs)
	fixed := w.newPod("virt-launcher-fixed")
	fixed.Args += ";MAC=02:00:00:00:00:07"
	ports = append(ports, w.add(fixed), w.add(w.newPod("web")))
	if !testing.Short() {
		w.expectError("ADD", w.newPod("virt-launcher-new"), types.ErrTryAgainLater, "has sent no MAC")
	}
	w.expectPorts("at the end", ports...)
}
