package preflight

import (
	"os"
	"slices"
	"strings"
)

// plugins fails for a CNI directory without the plugins of others. The kubelet creates an empty one for a wrong path.
func (h Host) plugins() Results {
	if h.SharedCNIBinDir == "" {
		return nil
	}
	entries, err := os.ReadDir(h.SharedCNIBinDir)
	if err != nil {
		return Results{{CheckPlugins, Unknown, err.Error(), ""}}
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !strings.HasPrefix(strings.TrimPrefix(e.Name(), "."), "kvnet") }) {
		return Results{{CheckPlugins, OK, "the CNI directory has other plugins too", ""}}
	}
	return Results{{CheckPlugins, Failed, "the CNI directory has no other plugin, so Multus probably looks elsewhere and no VM starts",
		"set the chart's agents.cniBinDir to the directory that has Multus; on k3s that is /var/lib/rancher/k3s/data/cni"}}
}
