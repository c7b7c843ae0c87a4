package agent

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
)

func TestAddAsksToBeRetriedWhileNoServerLeads(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 3)
	s.waitComplete(w1)
	pod := func(name string) lab.CNICall {
		ns, err := s.AddNamespace(s.Ctx, name)
		s.NoError(err)
		return lab.CNICall{Binary: s.Binary, Container: ns, IfName: "eth0", Args: lab.PodArgs(name, name+"-uid")}
	}
	run := func(command string, c lab.CNICall) error {
		_, err := s.Node(w1).CNI(s.Ctx, command, c)
		return err
	}
	source, target := pod("source"), pod("target")
	const links = "ovs-vsctl list-ports br-int; ip -o link show type veth | cut -d: -f2"
	refused := func(reason string) {
		t.Helper()
		before := s.Shell(w1, links)
		err := run("ADD", target)
		if failure := (*types.Error)(nil); !errors.As(err, &failure) || failure.Code != types.ErrTryAgainLater || !strings.Contains(failure.Msg, reason) {
			t.Fatalf("ADD: got %v, want code 11 and %q", err, reason)
		}
		if after := s.Shell(w1, links); after != before {
			t.Errorf("the host after the failed ADD:\n%s\nand before:\n%s", after, before)
		}
	}
	s.NoError(run("ADD", source))

	// One of them leads. No ADD waits for OVSDB to catch up first.
	for _, m := range s.Servers {
		s.NoError(m.Kill())
		s.NoError(errors.Join(run("ADD", target), run("DEL", target)))
		s.NoError(m.Start(s.Ctx))
		if testing.Short() {
			break
		}
	}

	for _, m := range s.Servers {
		s.NoError(m.Kill())
	}
	refused("no kvnet server is connected")
	s.NoError(errors.Join(run("DEL", target), run("CHECK", source), run("DEL", source)))

	for _, m := range s.Servers {
		s.NoError(m.Launch())
	}
	s.Eventually("ADD once the servers are back", func() error { return run("ADD", source) })
	if testing.Short() {
		return
	}

	s.WaitOutput(w1, "ovs-vsctl --bare --columns=is_connected list controller | grep -c false || true", "0")
	s.NoError(errors.Join(s.Servers[1].Kill(), s.Servers[2].Kill()))
	s.WaitOutput(w1, "ovs-vsctl --bare --columns=role list controller | grep -c master || true", "0")
	refused("have no leader")
}

func TestAgentInstallsTheSmallPluginOrItself(t *testing.T) {
	harness.Long(t)
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen)
	whole, err := os.ReadFile(s.Binary)
	s.NoError(err)
	programs, bin := t.TempDir(), t.TempDir()
	small := filepath.Join(programs, "kvnet-cni")
	s.Binary = filepath.Join(programs, "kvnet")
	s.NoError(errors.Join(os.WriteFile(s.Binary, whole, 0o755), os.WriteFile(small, []byte("small"), 0o755)))
	s.StartAgent(w1, s.JoinToken(w1), "--cni-bin-dir", bin)
	expect := func(what string, want []byte) {
		t.Helper()
		s.Eventually("the plugin is "+what, func() error {
			got, err := os.ReadFile(filepath.Join(bin, "kvnet"))
			if err == nil && !bytes.Equal(got, want) {
				t.Fatalf("the plugin has %d bytes, and is not %s", len(got), what)
			}
			return err
		})
	}
	expect("kvnet-cni", []byte("small"))
	s.NoError(errors.Join(os.Chown(small, 1234, 1234), os.Remove(filepath.Join(bin, "kvnet"))))
	expect("kvnet, beside another user's kvnet-cni", whole)
	s.NoError(errors.Join(os.Remove(small), os.Remove(filepath.Join(bin, "kvnet"))))
	expect("kvnet", whole)
}
