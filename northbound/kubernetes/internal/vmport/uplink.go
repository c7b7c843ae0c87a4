package vmport

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/warning"
)

var noUplink = diagnosis.Checks.Named("NoUplink")

// CheckMigration returns a finding if a pod's interface on a node is the target of a migration that would cut its VM off.
// id is as in model.Interface. A VM that starts runs nowhere yet, so it has nothing to lose.
func CheckMigration(in source.Input, node, namespace, id string) *source.Finding {
	pod, _, _ := strings.Cut(id, "/")
	for _, instance := range in.By(source.Instances, source.ByPod, pod) {
		vm := in.VM(instance.Path())
		at := slices.IndexFunc(instance.VM.Interfaces, func(i source.Interface) bool { return slices.Contains(i.IDs, id) })
		if vm.VM == nil || vm.Namespace != namespace || at < 0 {
			continue
		}
		i := instance.VM.Interfaces[at]
		from := instance.VM.GuestNode()
		if lost := diagnosis.LostUplink(in.DB.View, in.DB.Network(targetNetwork(in, vm, i)), in.DB.Node(from), in.DB.Node(node)); lost != "" {
			return vm.Finding(fmt.Errorf("interface %q: %w", i.Name, warning.New(noUplink, "the migration is refused, because %s. "+
				"The VM keeps running on node %s. The pending pod can hold up other migrations until KubeVirt gives up after 15 minutes. "+
				"Ask the administrator to repair the uplink, or to cordon node %s and delete that pod. A node affinity keeps the VM off that node", lost, from, node)))
		}
	}
	return nil
}

// targetNetwork returns the id of the network that an interface has after a migration, which applies a changed networkName.
func targetNetwork(in source.Input, vm *source.Object, i source.Interface) string {
	_, ports := scope(in, vm.Path())
	old := presentPort(in, ports, vm, i.Name)
	a, err := attach(in, vm, i, old)
	if err == nil {
		return a.network
	}
	if old != nil {
		return old.NetworkID
	}
	return ""
}
