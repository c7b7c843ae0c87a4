package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"kvnet/integration/internal/routing"
	"kvnet/integration/lab"
)

// startLANRouter runs FRR in the upstream router, and gives the server the address in the LAN that the manual names.
func (r *taskRun) startLANRouter(ctx context.Context, t *testing.T, config string) {
	ns := r.Servers[0].NS
	fabric, port := r.SegmentPort("server", lab.SegmentExternal)
	if err := errors.Join(
		lab.Veth(ctx, ns, "lan", fabric, port),
		fabric.IP(ctx, "link", "set", port, "master", lab.SegmentExternal),
		ns.IP(ctx, "address", "add", "203.0.113.11/24", "dev", "lan"),
		r.Host(lab.External).Command(ctx, "sysctl", "-w", "net.ipv6.conf.all.disable_ipv6=0").Run(),
		r.Host(lab.External).IP(ctx, "address", "replace", "fe80::1/64", "dev", "eth0", "nodad"), // or FRR refuses a session for IPv6
	); err != nil {
		t.Fatal(err)
	}
	routing.StartFRR(t, r.Host(lab.External).NS, config)
}

// serverPod is the part of the servers' DaemonSet that configures BGP.
type serverPod struct {
	Containers []struct {
		Env          []struct{ Name, Value string }
		VolumeMounts []struct{ Name, MountPath string }
	}
	Volumes []struct {
		Name      string
		Projected struct {
			Sources []struct {
				Secret struct {
					Name  string
					Items []struct{ Key, Path string }
				}
			}
		}
	}
}

// restartWithBGP does what a kubelet would after the upgrade: it gives the server the chart's setting and Secrets.
func (r *taskRun) restartWithBGP(ctx context.Context, t *testing.T) {
	var daemonSet struct {
		Spec struct{ Template struct{ Spec serverPod } }
	}
	rendered := r.must(t, ctx, r.prelude+"helm template kvnet deploy/chart -n kvnet -s templates/servers.yaml -f bgp-values.yaml --kube-version 1.34.0 --set existingSecret=x")
	if err := yaml.Unmarshal([]byte(rendered), &daemonSet); err != nil {
		t.Fatal(err)
	}
	pod := daemonSet.Spec.Template.Spec
	r.mountSecrets(ctx, t, pod)
	server := r.Servers[0]
	restart := func(args []string) {
		err := server.Stop()
		server.Args = args
		if err := errors.Join(err, server.Start(ctx)); err != nil {
			t.Fatal(err)
		}
	}
	before := slices.Clip(server.Args)
	t.Cleanup(func() { restart(before) })
	for _, env := range pod.Containers[0].Env {
		if env.Name == "KVNET_BGP" {
			restart(append(before, "--bgp", strings.ReplaceAll(env.Value, `"/`, `"`+r.dir+"/")))
		}
	}
}

// mountSecrets writes the files of a pod's projected volumes below the reader's directory.
func (r *taskRun) mountSecrets(ctx context.Context, t *testing.T, pod serverPod) {
	mountPaths := map[string]string{}
	for _, m := range pod.Containers[0].VolumeMounts {
		mountPaths[m.Name] = m.MountPath
	}
	for _, volume := range pod.Volumes {
		for _, source := range volume.Projected.Sources {
			for _, item := range source.Secret.Items {
				value := r.must(t, ctx, fmt.Sprintf("kubectl -n kvnet get secret %s -o jsonpath={.data.%s} | base64 -d", source.Secret.Name, item.Key))
				file := filepath.Join(r.dir, mountPaths[volume.Name], item.Path)
				if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(value), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
