package preflight

import (
	"bytes"
	"compress/gzip"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"kvnet/agentapi"
)

func TestKernelVersion(t *testing.T) {
	for release, want := range map[string]Status{
		"5.10.0-32-amd64": OK, "5.14.0-427.el9.x86_64": OK, "6.1": OK, "10.0.1": OK,
		"5.4.0-216-generic": Failed, "4.19.0": Failed, "": Unknown, "next": Unknown,
	} {
		if got := (Kernel{release: release}).version(); got.Status != want {
			t.Errorf("%q: %+v, want %s", release, got, want)
		}
	}
}

func TestAModuleIsMissingOnlyIfAFileSaysSo(t *testing.T) {
	const dep, builtIn, config = "lib/modules/6.1.0/modules.dep", "lib/modules/6.1.0/modules.builtin", "proc/config.gz"
	const listed = "kernel/net/openvswitch/openvswitch.ko.xz: kernel/net/nsh/nsh.ko.xz\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  availability
	}{
		"loaded":                   {map[string]string{"sys/module/openvswitch/refcnt": "1"}, present},
		"built in":                 {map[string]string{dep: "", builtIn: "kernel/net/openvswitch/openvswitch.ko\n"}, present},
		"built in, in a container": {map[string]string{config: "CONFIG_OPENVSWITCH=y\n"}, present},
		"installed":                {map[string]string{dep: listed}, loadable},
		"loading is disabled":      {map[string]string{dep: listed, "proc/sys/kernel/modules_disabled": "1\n"}, missing},
		"built, but not installed": {map[string]string{dep: "kernel/a.ko: kernel/openvswitch.ko\n", config: "CONFIG_OPENVSWITCH=m\n"}, missing},
		"not built":                {map[string]string{config: "# CONFIG_OPENVSWITCH is not set\nCONFIG_OPENVSWITCH_GRE=y\n"}, missing},
		"built, in a container":    {map[string]string{config: "CONFIG_OPENVSWITCH=m\n"}, hidden},
		"a container":              {nil, hidden},
		"another kernel's modules": {map[string]string{"lib/modules/6.2.0/modules.dep": listed}, hidden},
	} {
		root := fstest.MapFS{"proc/sys/kernel/osrelease": {Data: []byte("6.1.0\n")}}
		for file, text := range c.files {
			data := []byte(text)
			if file == config {
				var compressed bytes.Buffer
				w := gzip.NewWriter(&compressed)
				if _, err := w.Write(data); errors.Join(err, w.Close()) != nil {
					t.Fatal("cannot compress")
				}
				data = compressed.Bytes()
			}
			root[file] = &fstest.MapFile{Data: data}
		}
		if got := ReadKernel(root).modules[moduleOVS]; got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestOnlyNeededModulesFail(t *testing.T) {
	ipv6 := Host{Switch: &Switch{}, Settings: agentapi.Settings{DataIP: netip.MustParseAddr("2001:db8::11")}}
	for name, c := range map[string]struct {
		host    Host
		modules string // in modules.dep
		want    string
	}{
		"no node, no filter":        {Host{}, "", ""},
		"no node":                   {Host{TunnelFilter: true}, "nf_tables", "FAILED nftables"},
		"a new node without module": {Host{Switch: &Switch{}}, "", "warning datapath"},
		"a new node": {Host{Switch: &Switch{}}, "openvswitch nf_conntrack vxlan",
			"ok datapath, FAILED conntrack, ok vxlan, warning geneve, warning gre"},
		"IPv6 with the GRE of IPv4": {ipv6, "openvswitch ip_gre", "ok datapath, FAILED conntrack, warning vxlan, warning geneve, warning gre"},
		"IPv6 with its own GRE":     {ipv6, "openvswitch ip6_gre", "ok datapath, FAILED conntrack, warning vxlan, warning geneve, ok gre"},
	} {
		dep := strings.ReplaceAll(c.modules, " ", ".ko:\n") + ".ko:\n"
		c.host.Kernel = ReadKernel(fstest.MapFS{"lib/modules/modules.dep": {Data: []byte(dep)}})
		var got []string
		for _, r := range c.host.features() {
			got = append(got, string(r.Status)+" "+string(r.Check))
			if (r.Remedy == "") != (r.Status == OK) {
				t.Errorf("%s: %+v", name, r)
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: %q, want %s", name, got, c.want)
		}
	}
}

func TestSELinuxIsNamedOnlyWhereItMayBeTheCause(t *testing.T) {
	const mode, label = "sys/fs/selinux/enforce", "proc/self/attr/current"
	spc := &fstest.MapFile{Data: []byte("system_u:system_r:spc_t:s0\x00")}
	for name, c := range map[string]struct {
		root fstest.MapFS
		want bool
	}{
		"enforcing":   {fstest.MapFS{mode: {Data: []byte("1")}}, true},
		"permissive":  {fstest.MapFS{mode: {Data: []byte("0")}, label: spc}, false},
		"a container": {fstest.MapFS{label: spc}, true},
		"AppArmor":    {fstest.MapFS{label: {Data: []byte("cri-containerd.apparmor.d (enforce)\n")}}, false},
	} {
		if got := (Host{Root: c.root}).mayEnforceSELinux(); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
