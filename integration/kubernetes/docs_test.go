package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"kvnet/integration/harness"
	"kvnet/integration/internal/manual"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

var codeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")

// documentedVM is what the test reads of a VirtualMachine.
type documentedVM struct {
	Metadata struct{ Namespace, Name string }
	Spec     struct {
		RunStrategy string
		Template    struct {
			Spec struct {
				Domain struct {
					Memory  struct{ Guest string }
					Devices struct{ Disks []struct{ Name string } }
				}
				Volumes []struct {
					Name             string
					CloudInitNoCloud struct{ UserData string }
				}
			}
		}
	}
}

// The page's YAML and its kubectl commands are run in its order, and its VMs are started.
func TestTheSnippetsOfTheTeamsPageWork(t *testing.T) {
	ctx := harness.Context(t, 15*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	page, err := os.ReadFile("../../docs/reference/teams.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range codeBlock.FindAllStringSubmatch(string(page)+manual.Task(t, "second-interface#vms-on-the-pod-network-too"), -1) {
		switch language, text := block[1], block[2]; language {
		case "yaml":
			if _, err := k.Feed(ctx, text, "kubectl -n blue apply --validate=strict -f -"); err != nil {
				t.Fatalf("%v\n%s", err, text)
			}
		case "sh":
			for line := range strings.Lines(text) {
				if strings.HasPrefix(line, "kubectl ") {
					k.must(t, ctx, "cd ../..; "+line)
				}
			}
		}
	}
	var vms struct{ Items []documentedVM }
	if err := json.Unmarshal([]byte(k.must(t, ctx, "kubectl get virtualmachines.kubevirt.io -A -o json")), &vms); err != nil {
		t.Fatal(err)
	}
	// It goes first, to be the Service's only member.
	both := slices.IndexFunc(vms.Items, func(vm documentedVM) bool { return vm.Metadata.Name == "web-3" })
	if both < 0 {
		t.Fatal("the page has no VM web-3")
	}
	k.checkGuestRouting(ctx, t, vms.Items[both])
	for i, vm := range vms.Items {
		vm.checkComplete(t)
		if i != both { // the simulator refuses a network without an interface, and waits for a missing one
			boot(ctx, t, k.vm(ctx, t, vm.Metadata.Namespace, vm.Metadata.Name), "w2")
		}
	}
	k.must(t, ctx, "kubectl -n blue wait --timeout=2m --for=condition=Ready kpnet,knet,krouter,kfip,ksg --all")
}

// checkComplete checks what KubeVirt needs to boot a VM, beyond its schema and its networks.
func (vm documentedVM) checkComplete(t *testing.T) {
	spec := vm.Spec.Template.Spec
	var disks, volumes []string
	for _, d := range spec.Domain.Devices.Disks {
		disks = append(disks, d.Name)
	}
	for _, v := range spec.Volumes {
		volumes = append(volumes, v.Name)
	}
	if vm.Spec.RunStrategy == "" || spec.Domain.Memory.Guest == "" || len(disks) == 0 || !slices.Equal(disks, volumes) {
		t.Errorf("VM %s needs a runStrategy, memory, and disks with their volumes: %+v", vm.Metadata.Name, vm.Spec)
	}
}

// bootCommands returns cloud-init's bootcmd as a script.
func (vm documentedVM) bootCommands(t *testing.T) string {
	var config struct{ Bootcmd []string }
	for _, v := range vm.Spec.Template.Spec.Volumes {
		if err := yaml.Unmarshal([]byte(v.CloudInitNoCloud.UserData), &config); err != nil {
			t.Fatal(err)
		}
	}
	return strings.Join(config.Bootcmd, "\n")
}

// checkGuestRouting shows that a VM on both networks responds at its floating IP and its Service only with its bootcmd.
func (k *Cluster) checkGuestRouting(ctx context.Context, t *testing.T, vm documentedVM) {
	v, outside := k.vm(ctx, t, "blue", vm.Metadata.Name), k.Host(lab.External).NS
	ip := boot(ctx, t, v, "w1")
	harness.ServeTCP(t, v.NS(), netip.AddrPortFrom(ip, 8080))
	guest := func(script string) string {
		t.Helper()
		out, err := v.NS().Command(ctx, "sh", "-ec", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	k.must(t, ctx, "kubectl -n blue wait --timeout=2m --for=condition=Ready kfip/web-3 service/web")
	floating, err1 := k.Address(ctx, "-n blue kfip/web-3", ".status.externalAddress")
	service, err2 := k.Address(ctx, "-n blue service/web", ".status.loadBalancer.ingress[0].ip")
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	targets := []netip.AddrPort{netip.AddrPortFrom(floating, 8080), netip.AddrPortFrom(service, 80)}
	connects := func(target netip.AddrPort) error {
		once, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_, err := probe.AskTCP(once, outside, 0, target)
		return err
	}

	for _, target := range targets {
		harness.Eventually(t, limit, "without bootcmd, a SYN that gets no response", func() error {
			before := guest(halfOpen)
			if connects(target) == nil {
				t.Fatalf("%s responds without bootcmd", target)
			}
			for line := range strings.Lines(guest(halfOpen)) {
				if !strings.Contains(before, line) {
					return nil
				}
			}
			return errors.New("the guest has no new half-open connection")
		})
	}

	guest(vm.bootCommands(t))
	for _, target := range targets {
		harness.Eventually(t, limit, "a response from "+target.String(), func() error { return connects(target) })
	}
	if route := guest("ip route get " + PeerIP.String()); !strings.Contains(route, "dev "+v.Device("default")) {
		t.Errorf("the guest's own connections no longer use the pod network: %s", route)
	}
}

// halfOpen lists the ports of the external client whose SYN the guest has received, and whose handshake is incomplete.
var halfOpen = "ss -Htn state syn-recv dst " + PeerIP.String() + " | grep -o '" + PeerIP.String() + ":[0-9]*' || true"
