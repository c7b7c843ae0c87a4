package kubernetes

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"kvnet/model"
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
}

// kubevirt is KubeVirt's API group. ONOS's kinds are in it, too.
const kubevirt = "kubevirt.io"

func resource(group, plural string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: group, Version: "v1", Resource: plural}
}

// The kinds that are watched.
var (
	networkDefinitions = &kind{"NetworkAttachmentDefinition", resource("k8s.cni.cncf.io", "network-attachment-definitions"), model.KindNetwork, networkOf, false}
	nodes              = &kind{"Node", resource("", "nodes"), model.KindNode, nodeOf, false}
	routers            = &kind{"VirtualRouter", resource(kubevirt, "virtualrouters"), model.KindRouter, routerOf, true}
	floatingIPs        = &kind{"FloatingIP", resource(kubevirt, "floatingips"), model.KindFloatingIP, floatingIPOf, true}
	loadBalancers      = &kind{"LoadBalancer", resource(kubevirt, "loadbalancers"), model.KindLoadBalancer, loadBalancerOf, true}
	securityGroups     = &kind{"SecurityGroup", resource(kubevirt, "securitygroups"), model.KindSecurityGroup, securityGroupOf, true}
	securityGroupRules = &kind{"SecurityGroupRule", resource(kubevirt, "securitygrouprules"), model.KindSecurityGroup, securityGroupRuleOf, true}
	machines           = &kind{"VirtualMachine", resource(kubevirt, "virtualmachines"), model.KindPort, nil, false}
	instances          = &kind{"VirtualMachineInstance", resource(kubevirt, "virtualmachineinstances"), model.KindPort, nil, false}
)

var kinds = []*kind{networkDefinitions, nodes, routers, floatingIPs, loadBalancers, securityGroups, securityGroupRules, machines, instances}
