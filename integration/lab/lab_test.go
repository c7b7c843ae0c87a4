package lab_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
)

// A lab without a controller forwards nothing through br-int; with one rule that
// says NORMAL a VM reaches the outside, which shows that all wires are right.
func TestFlatLabForwardsAsItsRulesSay(t *testing.T) {
	testenv.NeedSwitch(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	f, err := lab.NewFlat(ctx, lab.FlatConfig{Workers: 2})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	vm, err := f.AddVM(ctx, "w2", lab.HostConfig{Name: "vm1", MAC: "fa:16:3e:00:00:31", Address: "172.16.0.31/24", Gateway: lab.PeerIP})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := vm.Command(ctx, "ping", "-c1", "-W1", lab.PeerIP).CombinedOutput(); err == nil {
		t.Fatalf("bridges without rules forward:\n%s", out)
	}
	for _, node := range []string{"gw1", "w2"} {
		if _, err := f.Node(node).Ofctl(ctx, nil, "add-flow", lab.BrInt, "actions=NORMAL"); err != nil {
			t.Fatal(err)
		}
	}
	// ping -w gives up at the first error, and the ARP requests of the first ping may still time out.
	testenv.Eventually(t, "a response through all bridges", func() error {
		return vm.Command(ctx, "ping", "-c1", "-W5", lab.InternetIP).Run()
	})
}

func TestCloseLeavesNothing(t *testing.T) {
	testenv.NeedSwitch(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	l, err := lab.New()
	if err != nil {
		t.Fatal(err)
	}
	n, err := l.AddNode(ctx, "n1")
	if err != nil {
		t.Fatal(err)
	}
	namespace := n.NS.Name
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if left, err := netns.Names(namespace); err != nil || len(left) > 0 {
		t.Errorf("namespaces left: %v, %v", left, err)
	}
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range commands {
		// A process that ends while this reads is none that is left.
		if command, err := os.ReadFile(file); err == nil && strings.Contains(string(command), l.Dir+"/") {
			t.Errorf("process left: %s: %q", file, command)
		}
	}
}

// The hosts of a bare lab have no bridges of kvnet's, a database that kvnet can reach,
// and addresses for tunnels to each other.
func TestBareHostsHaveADatabaseAndReachEachOther(t *testing.T) {
	testenv.NeedSwitch(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	b, err := lab.NewBare(ctx, lab.BareConfig{Gateways: 1, Workers: 2})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	for _, n := range b.NodeBody().Nodes {
		out, err := b.ServerNS.Command(ctx, "ovs-vsctl", "--timeout=50", fmt.Sprintf("--db=tcp:%s:%d", n.ManagementIP, lab.OVSDBPort), "list-br").CombinedOutput()
		if err != nil || strings.Contains(string(out), lab.BrInt) {
			t.Errorf("the bridges of %s: %v\n%s", n.Hostname, err, out)
		}
		if out, err := b.Node("w1").NS.Command(ctx, "ping", "-c1", "-w50", n.DataIP).CombinedOutput(); err != nil {
			t.Errorf("w1 doesn't reach %s: %v\n%s", n.Hostname, err, out)
		}
	}
}
