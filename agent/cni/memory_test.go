package cni

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"kvnet/internal/test/testenv"
)

func TestSmallPluginNeedsLessThan12MB(t *testing.T) {
	w := newWorker(t)
	dir := t.TempDir()
	plugin, peak := filepath.Join(dir, "kvnet-cni"), filepath.Join(dir, "peak")
	if err := testenv.DependOnSources("../../cmd/kvnet-cni"); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-race=false", "-o", plugin, "kvnet/cmd/kvnet-cni")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	// The plugin reads all ports, so the node has those of 110 pods, the default limit of a kubelet.
	w.sh(`ovs-vsctl $(for i in $(seq 110); do echo -- add-port br-int p$i -- set interface p$i type=patch options:peer=p$((111-i)) \
		external_ids:kvnet-cni=other external_ids:kvnet-container-id=$(printf %064d $i) external_ids:kvnet-pod-uid=$(printf %036d $i) \
		external_ids:kvnet-ifname=pod16477688c0e external_ids:iface-id=team/virt-launcher-$i/pod16477688c0e external_ids:attached-mac=02:00:00:00:00:01; done)`)

	// The rusage of a child of this process would include the memory of this process. Nodes have many processors.
	c := w.newPod("web")
	c.Binary = filepath.Join(dir, "timed")
	w.sh(fmt.Sprintf(`printf '#!/bin/sh\nGOMAXPROCS=64 exec /usr/bin/time -f %%%%M -o %s %s\n' >%[3]s; chmod +x %[3]s`, peak, plugin, c.Binary))
	w.add(c)
	text, err := os.ReadFile(peak)
	w.must(err)
	var kib int
	_, err = fmt.Sscan(string(text), &kib)
	w.must(err)
	mb := float64(kib) * 1024 / 1e6
	t.Logf("ADD had %.1f MB resident", mb)
	if mb >= 12 {
		t.Error("want less than 12 MB")
	}
}
