package diagnosis

import "kvnet/northbound/api/lint"

// No stored object shows these mistakes, so only the Kubernetes controller reports them. Their examples, like those of all
// checks for kubectl, are in northbound/kubernetes/testdata/checks.
var (
	UnreadAnnotation = &lint.Check{
		Name: "UnreadAnnotation", Severity: lint.Advisory, Field: "metadata.annotations",
		Summary: "kvnet does not read an annotation, or a part of it.",
	}
	MisplacedLabel = &lint.Check{
		Name: "MisplacedLabel", Severity: lint.Advisory, Field: "metadata.labels",
		Summary: "A selector names a label that a VirtualMachine has only in its own metadata, and not in its template.",
	}
	EmptyValue = &lint.Check{
		Name: "EmptyValue", Severity: lint.Advisory, Field: "spec",
		Summary: "A key has no value, so it counts as absent.",
	}
	InvalidValue = &lint.Check{
		Name: "InvalidValue", Severity: lint.Degraded, Field: "spec",
		Summary: "A part of a Kubernetes object is invalid, and is left out.",
	}
	LimitExceeded = &lint.Check{
		Name: "LimitExceeded", Severity: lint.Degraded, Field: "spec",
		Summary: "A VM or a Service exceeds a limit, and gets only what fits.",
	}
	PoolExhausted = &lint.Check{
		Name: "PoolExhausted", Severity: lint.Degraded, Field: "cidr",
		Summary: "A Network or ProviderNetwork has no free address.",
	}
	EVPNNotGranted = &lint.Check{
		Name: "EVPNNotGranted", Severity: lint.Degraded, Field: "evpn",
		Summary: "The EVPNInstance of a Network or Router is missing, is for another namespace, or is taken.",
	}
	IdleField = &lint.Check{
		Name: "IdleField", Severity: lint.Advisory, Field: "spec",
		Summary: "A field or an annotation has no effect beside the object's other settings.",
	}
	PluginMismatch = &lint.Check{
		Name: "PluginMismatch", Severity: lint.Advisory, Field: "spec.config",
		Summary: "The CNI configuration of a NetworkAttachmentDefinition does not fit its network.",
	}
	SharedExternalMode = &lint.Check{
		Name: "SharedExternalMode", Severity: lint.Advisory, Field: "ipv4Mode",
		Summary: "The VMs of several namespaces can take each other's addresses.",
	}
	AddressOfDNSServer = &lint.Check{
		Name: "AddressOfDNSServer", Severity: lint.Advisory, Field: "ipAddress",
		Summary: "An object has the address of a DNS server of somebody else's network.",
	}
	SelectsNoVM = &lint.Check{
		Name: "SelectsNoVM", Severity: lint.Advisory, Field: "vmSelector",
		Summary: "A SecurityGroup, or the peer of one of its rules, selects no VM.",
	}
	UnmatchedPeer = &lint.Check{
		Name: "UnmatchedPeer", Severity: lint.Degraded, Field: "ingress[0]",
		Summary: "The peer of a rule has no address that the rule could match.",
	}
	UncoveredInterface = &lint.Check{
		Name: "UncoveredInterface", Severity: lint.Advisory, Field: "vmSelector",
		Summary: "A SecurityGroup selects a VM with an interface to which it does not apply.",
	}
	ClosedInterface = &lint.Check{
		Name: "ClosedInterface", Severity: lint.Advisory, Field: "networks",
		Summary: "The SecurityGroups of an interface admit another of the VM's networks, but not its own.",
	}
	NotServed = &lint.Check{
		Name: "NotServed", Severity: lint.Degraded, Field: "ports",
		Summary: "kvnet does not serve a port, a source range or an address of a Service.",
	}
	NeedsRouteExternal6 = &lint.Check{
		Name: "NeedsRouteExternal6", Severity: lint.Degraded, Field: "routeExternal6",
		Summary: "A Router's external network has only IPv6, and the Router does not route it.",
	}
	NodeOnlyAddress = &lint.Check{
		Name: "NodeOnlyAddress", Severity: lint.Advisory, Field: "loadBalancerIP",
		Summary: "Only the Router's node reaches the external address of a Service.",
	}
	VMInOtherNetwork = &lint.Check{
		Name: "VMInOtherNetwork", Severity: lint.Advisory, Field: "selector",
		Summary: "A Service selects a VM that is not in its Network.",
	}
	UnreachableVM = &lint.Check{
		Name: "UnreachableVM", Severity: lint.Advisory, Field: "selector",
		Summary: "An ordinary Service selects a VM that it does not reach.",
	}
	RequestRefused = &lint.Check{
		Name: "RequestRefused", Severity: lint.Degraded, Field: "allowedAddresses",
		Summary: "A VM does not get an address, a MAC, a group or a bandwidth that it asks for.",
	}
	NeedsRestart = &lint.Check{
		Name: "NeedsRestart", Severity: lint.Advisory, Field: "ipAddress",
		Summary: "A change takes effect at the VM's next start.",
	}
	UnfitNode = &lint.Check{
		Name: "UnfitNode", Severity: lint.Degraded, Field: "nodeName",
		Summary: "A VM is on a node where no port works.",
	}
	GuestAddressDropped = &lint.Check{
		Name: "GuestAddressDropped", Severity: lint.Advisory, Field: "ipAddress",
		Summary: "The guest has an address whose packets port security drops.",
	}
	CardIgnoresMTU = &lint.Check{
		Name: "CardIgnoresMTU", Severity: lint.Advisory, Field: "model",
		Summary: "An interface is not virtio, so its card cannot tell the guest of an MTU below 1500.",
	}
	ClusterIngressConflict = &lint.Check{
		Name: "ClusterIngressConflict", Severity: lint.Advisory, Field: "networks",
		Summary: "A service mesh or a binding competes with `clusterIngress` for the connections to a VM's pod.",
	}
	AsymmetricRouting = &lint.Check{
		Name: "AsymmetricRouting", Severity: lint.Advisory, Field: "networks",
		Summary: "A VM may send the responses of a floating IP or a Service through the pod network.",
	}
	SeveralDefaultRoutes = &lint.Check{
		Name: "SeveralDefaultRoutes", Severity: lint.Advisory, Field: "networks",
		Summary: "Several interfaces of a VM get a default route.",
	}
	MissingInterface = &lint.Check{
		Name: "MissingInterface", Severity: lint.Degraded, Field: "metadata.annotations",
		Summary: "A pod runs without an interface that it asks for.",
	}
	OmittedRoute = &lint.Check{
		Name: "OmittedRoute", Severity: lint.Advisory, Field: "metadata.annotations",
		Summary: "A pod has no route to a prefix of its Router, because that overlaps another of its interfaces.",
	}
	PodRangeOverlap = &lint.Check{
		Name: "PodRangeOverlap", Severity: lint.Advisory, Field: "metadata.annotations",
		Summary: "A pod's Network, or one of its routes, overlaps the `podCIDRs` of a Node.",
	}
)

var kubernetesChecks = lint.Table{
	UnreadAnnotation, MisplacedLabel, EmptyValue, InvalidValue, LimitExceeded, PoolExhausted, IdleField, PluginMismatch, SharedExternalMode, AddressOfDNSServer,
	SelectsNoVM, UnmatchedPeer, UncoveredInterface, ClosedInterface, NotServed, NodeOnlyAddress, VMInOtherNetwork, UnreachableVM, RequestRefused,
	NeedsRestart, UnfitNode, GuestAddressDropped, AsymmetricRouting, SeveralDefaultRoutes, CardIgnoresMTU, ClusterIngressConflict,
	MissingInterface, OmittedRoute, PodRangeOverlap, NeedsRouteExternal6, EVPNNotGranted,
}
