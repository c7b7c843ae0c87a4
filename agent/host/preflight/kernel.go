package preflight

import (
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// availability says whether the kernel has a module. Lower is worse.
type availability int

const (
	missing availability = iota
	hidden               // a container sees only some of the files that tell
	loadable
	present // loaded or built in
)

// module is a kernel module, with the option that builds it.
type module struct{ name, option string }

var (
	moduleOVS = module{"openvswitch", "OPENVSWITCH"}

	conntrackModules = []module{{"nf_conntrack", "NF_CONNTRACK"}, {"nf_nat", "NF_NAT"}, {"nf_conntrack_netlink", "NF_CT_NETLINK"}}
	filterModules    = []module{{"nf_tables", "NF_TABLES"}, {"nft_ct", "NFT_CT"}, {"nft_fib_inet", "NFT_FIB_INET"}}
	// tunnelModules are by the name of the Interface.
	tunnelModules = []struct {
		kind       string
		ipv4, ipv6 module
	}{
		{"vxlan", module{"vxlan", "VXLAN"}, module{"vxlan", "VXLAN"}},
		{"geneve", module{"geneve", "GENEVE"}, module{"geneve", "GENEVE"}},
		{"gre", module{"ip_gre", "NET_IPGRE"}, module{"ip6_gre", "IPV6_GRE"}},
	}
)

// Kernel is what is known of the running kernel.
type Kernel struct {
	release string
	modules map[module]availability
}

// ReadKernel reads /proc, /sys and /lib/modules below root. That is about a megabyte.
func ReadKernel(root fs.FS) Kernel {
	k := Kernel{release: readText(root, "proc/sys/kernel/osrelease"), modules: map[module]availability{}}
	builtIn, _ := readModules(root, path.Join("lib/modules", k.release, "modules.builtin"))
	files, listed := readModules(root, path.Join("lib/modules", k.release, "modules.dep"))
	locked := readText(root, "proc/sys/kernel/modules_disabled") == "1"
	config := readConfig(root)
	find := func(m module) availability {
		_, err := fs.Stat(root, "sys/module/"+m.name)
		option := "\nCONFIG_" + m.option + "="
		switch {
		case err == nil, builtIn[m.name], strings.Contains(config, option+"y"):
			return present
		case files[m.name] && !locked:
			return loadable
		case listed, config != "" && !strings.Contains(config, option):
			return missing
		}
		return hidden
	}
	all := slices.Concat([]module{moduleOVS}, conntrackModules, filterModules)
	for _, t := range tunnelModules {
		all = append(all, t.ipv4, t.ipv6)
	}
	for _, m := range all {
		k.modules[m] = find(m)
	}
	return k
}

// SetDatapath records the outcome of an attempt to load the module openvswitch, which says more than any file.
func (k Kernel) SetDatapath(loaded bool) {
	k.modules[moduleOVS] = missing
	if loaded {
		k.modules[moduleOVS] = present
	}
}

// readText returns "" for a file that cannot be read.
func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(text))
}

// readModules returns the modules with whose paths the lines of a file begin.
func readModules(root fs.FS, name string) (modules map[string]bool, ok bool) {
	text, err := fs.ReadFile(root, name)
	modules = map[string]bool{}
	for line := range strings.Lines(string(text)) {
		file, _, _ := strings.Cut(line, ".ko")
		modules[strings.ReplaceAll(path.Base(file), "-", "_")] = true
	}
	return modules, err == nil
}

// readConfig returns the kernel's build options, or "" if it does not publish them.
func readConfig(root fs.FS) string {
	file, err := root.Open("proc/config.gz")
	if err != nil {
		return ""
	}
	defer file.Close()
	reader, err := gzip.NewReader(file)
	if err != nil {
		return ""
	}
	text, err := io.ReadAll(reader)
	if err != nil {
		return ""
	}
	return "\n" + string(text)
}

func (k Kernel) version() Result { return checkVersion(CheckKernel, "Linux", k.release, 5, 10) }

// feature checks the modules of a feature. If one is missing, the result has the given status and consequence.
func (k Kernel) feature(check Check, status Status, consequence string, modules ...module) Result {
	worst := present
	for _, m := range modules {
		worst = min(worst, k.modules[m])
	}
	var names []string
	for _, m := range modules {
		if k.modules[m] == worst {
			names = append(names, m.name)
		}
	}
	list := strings.Join(names, ", ")
	switch worst {
	case missing:
		return Result{check, status, fmt.Sprintf("the kernel lacks %s, so %s", list, consequence),
			fmt.Sprintf("install the modules of Linux %s, then run: modprobe -a %s", k.release, strings.Join(names, " "))}
	case hidden:
		return Result{check, Unknown, list + ": not detected, and /lib/modules is not visible", ""}
	case loadable:
		return Result{check, OK, list + ": loadable", ""}
	}
	return Result{check, OK, list + ": loaded or built in", ""}
}

// features checks the modules that the host's datapath and the filter need.
func (h Host) features() (results Results) {
	k := h.Kernel
	if h.TunnelFilter {
		results = append(results, k.feature("nftables", Failed, "the tunnel filter cannot be installed", filterModules...))
	}
	if h.Switch == nil {
		return results
	}
	datapath := h.Switch.datapath()
	switch {
	case datapath == "netdev":
		return append(results, Result{"datapath", OK, "the userspace datapath needs no modules", ""})
	case datapath == "" && k.modules[moduleOVS] == missing:
		return append(results, k.feature("datapath", Warning, "kvnet will use the slower userspace datapath", moduleOVS))
	}
	results = append(results,
		k.feature("datapath", Failed, "the bridges cannot forward", moduleOVS),
		k.feature("conntrack", Failed, "security groups, NAT or conntrack limits do not work", conntrackModules...))
	for _, t := range tunnelModules {
		needed, m := h.Switch.tunnel(t.kind) != nil, t.ipv4
		if h.Settings.DataIP.Is6() {
			m = t.ipv6
		}
		results = append(results, k.feature(Check(t.kind), failedIf(needed), strings.ToUpper(t.kind)+" networks do not work", m))
	}
	return results
}
