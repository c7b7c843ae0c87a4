package kubernetes

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// kind is a kind of Kubernetes' objects.
type kind struct {
	name     string
	resource schema.GroupVersionResource
	// makes is the kind of what its objects want of kvnet.
	makes model.Kind
	// want says what an object wants: nothing, or something, or why it can't have it. It is nil
	// for virtual machines, which want several ports.
	want func(m *metav1.ObjectMeta, raw []byte) (wanted, error)
	// reports says that kvnet writes into the status of the objects how they fare.
	reports bool
	// parse sets the spec of an object. Only the kinds of teams have it, in place of makes and want.
	parse func(o *object, raw []byte) error
	// ifAbsent is the warning for a cluster that lacks the kind; empty: that is usual.
	ifAbsent string
}

// originKind is the kind in the origin of stored objects. Those of teams have their API group,
// because some share their name with a kind of ONOS.
func (k *kind) originKind() string {
	if k.parse == nil {
		return k.name
	}
	return k.name + "." + cmp.Or(k.resource.Group, "core")
}

// kubevirt is KubeVirt's API group. ONOS's kinds are in it, too.
const kubevirt = "kubevirt.io"

func resource(group, plural string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: group, Version: "v1", Resource: plural}
}

// The kinds that are watched.
var (
	networkDefinitions = &kind{name: "NetworkAttachmentDefinition", resource: resource("k8s.cni.cncf.io", "network-attachment-definitions"), makes: model.KindNetwork, want: networkOf}
	nodes              = &kind{name: "Node", resource: resource("", "nodes"), makes: model.KindNode, want: nodeOf}
	routers            = &kind{name: "VirtualRouter", resource: resource(kubevirt, "virtualrouters"), makes: model.KindRouter, want: routerOf, reports: true}
	floatingIPs        = &kind{name: "FloatingIP", resource: resource(kubevirt, "floatingips"), makes: model.KindFloatingIP, want: floatingIPOf, reports: true}
	loadBalancers      = &kind{name: "LoadBalancer", resource: resource(kubevirt, "loadbalancers"), makes: model.KindLoadBalancer, want: loadBalancerOf, reports: true}
	securityGroups     = &kind{name: "SecurityGroup", resource: resource(kubevirt, "securitygroups"), makes: model.KindSecurityGroup, want: securityGroupOf, reports: true}
	securityGroupRules = &kind{name: "SecurityGroupRule", resource: resource(kubevirt, "securitygrouprules"), makes: model.KindSecurityGroup, want: securityGroupRuleOf, reports: true}
	machines           = &kind{name: "VirtualMachine", resource: resource(kubevirt, "virtualmachines"), makes: model.KindPort}
	instances          = &kind{name: "VirtualMachineInstance", resource: resource(kubevirt, "virtualmachineinstances"), makes: model.KindPort}
)

var kinds = []*kind{
	networkDefinitions, nodes, routers, floatingIPs, loadBalancers, securityGroups, securityGroupRules, machines, instances,
	teamKinds[team.KindProviderNetwork], teamKinds[team.KindNetwork], teamKinds[team.KindRouter], teamKinds[team.KindFloatingIP],
	teamKinds[team.KindSecurityGroup], teamKinds[team.KindService], namespaceKind, portViews, providerViews,
}
