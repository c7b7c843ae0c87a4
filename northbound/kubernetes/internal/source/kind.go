package source

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// Kind is a kind of Kubernetes' objects.
type Kind struct {
	Name     string
	Resource schema.GroupVersionResource
	// Makes is the kind of what its objects want of kvnet.
	Makes model.Kind
	// want says what an object wants: nothing, or something, or why it can't have it. It is nil
	// for virtual machines, which want several ports.
	want func(m *metav1.ObjectMeta, raw []byte) (Wanted, error)
	// Reports says that kvnet writes into the status of the objects how they fare.
	Reports bool
	// parse sets the spec of an object. Only the kinds of teams have it, in place of makes and want.
	parse func(o *Object, raw []byte) error
	// ifAbsent is the warning for a cluster that lacks the kind; empty: that is usual.
	ifAbsent string
}

// OriginKind is the kind in the origin of stored objects. Those of teams have their API group,
// because some share their name with a kind of ONOS.
func (k *Kind) OriginKind() string {
	if k.parse == nil {
		return k.Name
	}
	return k.Name + "." + cmp.Or(k.Resource.Group, "core")
}

// kubevirt is KubeVirt's API group. ONOS's kinds are in it, too.
const kubevirt = "kubevirt.io"

func resource(group, plural string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: group, Version: "v1", Resource: plural}
}

// The kinds that are watched.
var (
	NetworkDefinitions = &Kind{Name: "NetworkAttachmentDefinition", Resource: resource("k8s.cni.cncf.io", "network-attachment-definitions"), Makes: model.KindNetwork, want: networkOf}
	Nodes              = &Kind{Name: "Node", Resource: resource("", "nodes"), Makes: model.KindNode, want: nodeOf}
	Routers            = &Kind{Name: "VirtualRouter", Resource: resource(kubevirt, "virtualrouters"), Makes: model.KindRouter, want: routerOf, Reports: true}
	FloatingIPs        = &Kind{Name: "FloatingIP", Resource: resource(kubevirt, "floatingips"), Makes: model.KindFloatingIP, want: floatingIPOf, Reports: true}
	LoadBalancers      = &Kind{Name: "LoadBalancer", Resource: resource(kubevirt, "loadbalancers"), Makes: model.KindLoadBalancer, want: loadBalancerOf, Reports: true}
	SecurityGroups     = &Kind{Name: "SecurityGroup", Resource: resource(kubevirt, "securitygroups"), Makes: model.KindSecurityGroup, want: securityGroupOf, Reports: true}
	SecurityGroupRules = &Kind{Name: "SecurityGroupRule", Resource: resource(kubevirt, "securitygrouprules"), Makes: model.KindSecurityGroup, want: securityGroupRuleOf, Reports: true}
	Machines           = &Kind{Name: "VirtualMachine", Resource: resource(kubevirt, "virtualmachines"), Makes: model.KindPort}
	Instances          = &Kind{Name: "VirtualMachineInstance", Resource: resource(kubevirt, "virtualmachineinstances"), Makes: model.KindPort}
)

// Pods are watched only with Options.AttachPods. Otherwise there are none.
var Pods = &Kind{
	Name: model.OriginPod, Resource: resource("", "pods"), Makes: model.KindPort,
	ifAbsent: "no pod can join a network until the server may list and watch pods, which the chart value attachPods grants",
}

// Kinds are all that are watched.
var Kinds = []*Kind{
	NetworkDefinitions, Nodes, Routers, FloatingIPs, LoadBalancers, SecurityGroups, SecurityGroupRules, Machines, Instances,
	TeamKinds[team.KindProviderNetwork], TeamKinds[team.KindNetwork], TeamKinds[team.KindRouter], TeamKinds[team.KindFloatingIP],
	TeamKinds[team.KindSecurityGroup], TeamKinds[team.KindService], Namespaces, PortViews, ProviderViews, FirewallPolicies, EndpointSlices,
	EVPNInstances, Pods,
}

// The kinds of teams. Package team translates them.
var (
	TeamKinds = map[team.Kind]*Kind{
		team.KindProviderNetwork: teamKind(team.KindProviderNetwork, teamResource("providernetworks")),
		team.KindNetwork:         teamKind(team.KindNetwork, teamResource("networks")),
		team.KindRouter:          teamKind(team.KindRouter, teamResource("routers")),
		team.KindFloatingIP:      teamKind(team.KindFloatingIP, teamResource("floatingips")),
		team.KindSecurityGroup:   teamKind(team.KindSecurityGroup, teamResource("securitygroups")),
		team.KindService:         teamKind(team.KindService, resource("", "services")),
		team.KindFirewallPolicy:  FirewallPolicies,
	}
	FirewallPolicies = teamKind(team.KindFirewallPolicy, teamResource("firewallpolicies"))
	Namespaces       = &Kind{Name: "Namespace", Resource: resource("", "namespaces"), parse: func(*Object, []byte) error { return nil }}
)

func teamResource(plural string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: team.Group, Version: team.Version, Resource: plural}
}

func teamKind(k team.Kind, resource schema.GroupVersionResource) *Kind {
	return &Kind{Name: string(k), Resource: resource, Reports: true, parse: func(o *Object, raw []byte) error {
		parsed, err := team.Parse(k, raw)
		if parsed == nil {
			return err
		}
		parsed.Allocated = o.Allocated
		if spec, ok := parsed.Spec.(*team.ServiceSpec); k == team.KindService && (!ok || !spec.IsServed(false)) {
			o.keepOrdinary(parsed, spec)
			return nil
		}
		o.Spec = parsed
		return parsed.Err
	}}
}

// The read-only kinds.
var (
	PortViews = &Kind{
		Name: "Port", Resource: teamResource("ports"), parse: keepMetadata,
		ifAbsent: "kubectl shows no addresses of VMs until the CRDs and roles of this version are applied; networking is not affected",
	}
	ProviderViews = &Kind{Name: "AvailableNetwork", Resource: teamResource("availablenetworks"), parse: keepMetadata}
)

func keepMetadata(*Object, []byte) error { return nil }

// AnnotatedKinds are those on which kvnet writes team.AllocatedAnnotation.
var AnnotatedKinds = []*Kind{
	Machines, Instances, TeamKinds[team.KindProviderNetwork], TeamKinds[team.KindNetwork], TeamKinds[team.KindRouter],
	TeamKinds[team.KindFloatingIP], TeamKinds[team.KindService],
}

// IsOptional reports whether the kind is one of those that came with kvnet.io. An installation need not grant it.
func (k *Kind) IsOptional() bool { return k.parse != nil }
