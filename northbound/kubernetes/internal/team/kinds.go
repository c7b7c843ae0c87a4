package team

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// The root types exist for controller-gen, which generates deploy/crds/kvnet.io_*.yaml from them. `kubectl explain`
// shows their comments, and those of all fields below them.
//
// A team cannot list the cluster-scoped kinds of the category kvnet, so kvnet-team has the others. The read-only kinds
// are in neither, because `kubectl wait` and `kubectl delete` are used on those categories.

// ProviderNetwork is a physical network or one of its VLANs, which the administrator offers to namespaces.
//
// +kubebuilder:resource:scope=Cluster,shortName=kpnet,categories=kvnet
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Reason,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].reason`
// +kubebuilder:printcolumn:name=CIDR,type=string,JSONPath=`.spec.cidr`
// +kubebuilder:printcolumn:name="Physical-Network",type=string,JSONPath=`.spec.physicalNetwork`
// +kubebuilder:printcolumn:name=VLAN,type=integer,JSONPath=`.spec.vlan`
// +kubebuilder:printcolumn:name=External,type=boolean,JSONPath=`.spec.external`
// +kubebuilder:printcolumn:name=Used,type=integer,JSONPath=`.status.poolUsage[0].used`
// +kubebuilder:printcolumn:name=Free,type=integer,JSONPath=`.status.poolUsage[0].free`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Message,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,priority=1
type ProviderNetwork struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// The network, and who may use it.
	// +required
	Spec ProviderNetworkSpec `json:"spec"`
	// What kvnet has chosen, and whether the network works.
	// +kubebuilder:default={"observedGeneration":-1}
	Status NetworkStatus `json:"status"`
}

// Network is an isolated network for VMs. kvnet creates a NetworkAttachmentDefinition of the same name.
//
// +kubebuilder:resource:shortName=knet,categories=kvnet;kvnet-team
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Reason,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].reason`
// +kubebuilder:printcolumn:name=CIDR,type=string,JSONPath=`.spec.cidr`
// +kubebuilder:printcolumn:name=Gateway,type=string,JSONPath=`.status.gateway`
// +kubebuilder:printcolumn:name=Used,type=integer,JSONPath=`.status.poolUsage[0].used`
// +kubebuilder:printcolumn:name=Free,type=integer,JSONPath=`.status.poolUsage[0].free`
// +kubebuilder:printcolumn:name=CIDR6,type=string,JSONPath=`.status.cidr6`,priority=1
// +kubebuilder:printcolumn:name=Segment,type=integer,JSONPath=`.status.segmentID`,priority=1
// +kubebuilder:printcolumn:name=MTU,type=integer,JSONPath=`.status.mtu`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Message,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,priority=1
type Network struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// The network's addresses.
	// +required
	Spec NetworkSpec `json:"spec"`
	// What kvnet has chosen, and whether the network works.
	// +kubebuilder:default={"observedGeneration":-1}
	Status NetworkStatus `json:"status"`
}

// Router connects the networks of a namespace with each other, and optionally with an external network.
//
// +kubebuilder:validation:XValidation:rule="!has(self.spec.peerings) || !self.spec.peerings.exists(p, p.router == self.metadata.name && (!has(p.__namespace__) || size(p.__namespace__) == 0)) || oldSelf.hasValue() && has(oldSelf.value().spec.peerings) && self.spec.peerings == oldSelf.value().spec.peerings",optionalOldSelf=true,message="a Router cannot peer with itself: give the entry the namespace of the other Router",fieldPath=".spec.peerings"
// +kubebuilder:resource:shortName=krouter,categories=kvnet;kvnet-team
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Reason,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].reason`
// +kubebuilder:printcolumn:name=Networks,type=string,JSONPath=`.spec.networks`
// +kubebuilder:printcolumn:name=External,type=string,JSONPath=`.spec.external`
// +kubebuilder:printcolumn:name="External-Address",type=string,JSONPath=`.status.externalAddress`
// +kubebuilder:printcolumn:name="Gateway-Node",type=string,JSONPath=`.status.gatewayNode`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Message,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,priority=1
type Router struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// What the router connects.
	// +required
	Spec RouterSpec `json:"spec"`
	// What kvnet has chosen, and whether the router works.
	// +kubebuilder:default={"observedGeneration":-1}
	Status RouterStatus `json:"status"`
}

// FloatingIP is an external address that leads to a VM. It is kept while the VM is stopped, deleted or replaced.
//
// +kubebuilder:resource:shortName=kfip,categories=kvnet;kvnet-team
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Reason,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].reason`
// +kubebuilder:printcolumn:name="External-Address",type=string,JSONPath=`.status.externalAddress`
// +kubebuilder:printcolumn:name=Address,type=string,JSONPath=`.status.address`
// +kubebuilder:printcolumn:name=VM,type=string,JSONPath=`.spec.vm`
// +kubebuilder:printcolumn:name=Router,type=string,JSONPath=`.status.router`,priority=1
// +kubebuilder:printcolumn:name=Node,type=string,JSONPath=`.status.distribution.node`,priority=1
// +kubebuilder:printcolumn:name=Fallback,type=string,JSONPath=`.status.distribution.reason`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Message,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,priority=1
type FloatingIP struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// What the address leads to.
	// +required
	Spec FloatingIPSpec `json:"spec"`
	// What kvnet has chosen, and whether the floating IP works.
	// +kubebuilder:default={"observedGeneration":-1}
	Status FloatingIPStatus `json:"status"`
}

// SecurityGroup lists the connections that selected VMs may accept and open. The rules of all groups that select a VM add up.
//
// +kubebuilder:resource:shortName=ksg,categories=kvnet;kvnet-team
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Reason,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].reason`
// +kubebuilder:printcolumn:name=Selector,type=string,JSONPath=`.spec.vmSelector.matchLabels`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Message,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,priority=1
type SecurityGroup struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// The VMs and their rules.
	// +required
	Spec SecurityGroupSpec `json:"spec"`
	// Whether the group works.
	// +kubebuilder:default={"observedGeneration":-1}
	Status SecurityGroupStatus `json:"status"`
}

// FirewallPolicy is the administrator's set of rules for the VMs of some namespaces. It decides before their SecurityGroups.
//
// +kubebuilder:resource:scope=Cluster,shortName=kfw,categories=kvnet
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Reason,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].reason`
// +kubebuilder:printcolumn:name=Priority,type=integer,JSONPath=`.spec.priority`
// +kubebuilder:printcolumn:name=Action,type=string,JSONPath=`.spec.action`
// +kubebuilder:printcolumn:name=Ports,type=integer,JSONPath=`.status.ports`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Log,type=string,JSONPath=`.spec.log`,priority=1
// +kubebuilder:printcolumn:name=Message,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,priority=1
type FirewallPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// The VMs, the connections, and what happens to them.
	// +required
	Spec FirewallPolicySpec `json:"spec"`
	// Whether the policy is in effect, and what it does not cover.
	// +kubebuilder:default={"observedGeneration":-1}
	Status FirewallPolicyStatus `json:"status"`
}

// EVPNInstance grants a namespace a VNI of an EVPN fabric, or of another cluster. A Network or a Router there names it.
//
// +kubebuilder:resource:scope=Cluster,shortName=kevpn
// +kubebuilder:printcolumn:name=Namespace,type=string,JSONPath=`.spec.namespace`
// +kubebuilder:printcolumn:name=VNI,type=integer,JSONPath=`.spec.vni`
// +kubebuilder:printcolumn:name="Routed-Prefixes",type=string,JSONPath=`.spec.routedPrefixes`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
type EVPNInstance struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// The VNI, and who may use it.
	// +required
	Spec EVPNInstanceSpec `json:"spec"`
}

// Port is an interface of a VM or pod, named NAME.INTERFACE, or the VIP of a Service, named like it. kvnet writes it, and undoes any edit.
//
// +kubebuilder:resource:shortName=kport,categories=kvnet-status
// +kubebuilder:printcolumn:name=Network,type=string,JSONPath=`.status.network`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.state`
// +kubebuilder:printcolumn:name=Address,type=string,JSONPath=`.status.addresses[0]`
// +kubebuilder:printcolumn:name="External-Address",type=string,JSONPath=`.status.externalAddresses[0]`
// +kubebuilder:printcolumn:name=MAC,type=string,JSONPath=`.status.mac`
// +kubebuilder:printcolumn:name=Node,type=string,JSONPath=`.status.node`
// +kubebuilder:printcolumn:name="Security-Groups",type=string,JSONPath=`.status.securityGroups`
// +kubebuilder:printcolumn:name="Guest-Address",type=string,JSONPath=`.status.guestAddresses[0]`,priority=1
// +kubebuilder:printcolumn:name=Address6,type=string,JSONPath=`.status.addresses[1]`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`,priority=1
// +kubebuilder:printcolumn:name="Firewall-Policies",type=string,JSONPath=`.status.firewallPolicies`,priority=1
type Port struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// The addresses, and what uses them.
	Status PortStatus `json:"status"`
}

// AvailableNetwork is the ProviderNetwork of this name, which the namespace may use. kvnet writes it, and undoes any edit.
//
// +kubebuilder:resource:shortName=kanet,categories=kvnet-status
// +kubebuilder:printcolumn:name=CIDR,type=string,JSONPath=`.status.subnets[0].cidr`
// +kubebuilder:printcolumn:name=Gateway,type=string,JSONPath=`.status.subnets[0].gateway`
// +kubebuilder:printcolumn:name=External,type=boolean,JSONPath=`.status.external`
// +kubebuilder:printcolumn:name="Pool-Start",type=string,JSONPath=`.status.subnets[0].pool.start`
// +kubebuilder:printcolumn:name="Pool-End",type=string,JSONPath=`.status.subnets[0].pool.end`
// +kubebuilder:printcolumn:name="Used%",type=integer,JSONPath=`.status.subnets[0].usedPercent`
// +kubebuilder:printcolumn:name=MTU,type=integer,JSONPath=`.status.mtu`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`,priority=1
// +kubebuilder:printcolumn:name="Floating-Start",type=string,JSONPath=`.status.floatingPool.start`,priority=1
// +kubebuilder:printcolumn:name="Floating-End",type=string,JSONPath=`.status.floatingPool.end`,priority=1
type AvailableNetwork struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// The network, and how full it is.
	Status AvailableNetworkStatus `json:"status"`
}
