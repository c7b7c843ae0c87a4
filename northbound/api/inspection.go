package api

import (
	"encoding/json"

	"kvnet/model"
)

// FlowsReport is the answer of GET /kvnet/v1/flows.
type FlowsReport struct {
	Flows   []FlowView    `json:"flows" validate:"required"`
	Waiting []WaitingView `json:"waiting" validate:"required"`
	// Set on each page but the last: pass it as the parameter continue. Only the last page has waiting owners.
	Continue string `json:"continue,omitempty"`
} // @name Flows

// MaxFlowsPage is the largest limit of a page of rules. Such a page fits into a message between servers.
const MaxFlowsPage = 10_000

// FlowView is a rule that an owner wants on a switch.
type FlowView struct {
	Switch string `json:"switch" validate:"required"`
	Owner  string `json:"owner" validate:"required"`
	// The rule in ovs-ofctl syntax.
	Rule string `json:"rule" validate:"required"`
	// installed, pending, refused or conflict; see reason for details.
	State  string `json:"state" validate:"required" enums:"installed,pending,refused,conflict"`
	Reason string `json:"reason" validate:"required"`
} // @name Flow

// WaitingView says what an owner waits for.
type WaitingView struct {
	Owner string `json:"owner" validate:"required"`
	For   string `json:"for" validate:"required"`
} // @name Waiting

// HoldDown is an id or address that no other tenant gets, because nodes may have old rules for it.
type HoldDown struct {
	// Such as "VLAN 100". After a restore or adoption, "survey" stands for all ids that a node may have.
	Value string `json:"value" validate:"required"`
	// The nodes that it waits for.
	Nodes []string `json:"nodes" validate:"required"`
} // @name HoldDown

// SwitchView is a switch in the answer of GET /kvnet/v1/switches.
type SwitchView struct {
	ID         string     `json:"id" validate:"required"`
	Address    string     `json:"address" validate:"required"`
	Node       string     `json:"node" validate:"required"`
	Role       model.Role `json:"role" validate:"required" swaggertype:"string" enums:"EQUAL,MASTER,SLAVE"`
	Generation uint64     `json:"generation" validate:"required"`
	Flows      int        `json:"flows" validate:"required"`
	Groups     int        `json:"groups" validate:"required"`
	LastError  string     `json:"lastError" validate:"required"`
	Connected  bool       `json:"connected" validate:"required"`
	// Whether the switch is connected over TLS.
	TLS bool `json:"tls" validate:"required"`
	// The name of the bridge, if it belongs to a known node.
	Bridge string `json:"bridge,omitempty"`
} // @name Switch

// KubernetesReport is the answer of GET /kvnet/v1/kubernetes.
type KubernetesReport struct {
	// The URL of the API server; empty if none is configured.
	Server string `json:"server" validate:"required" example:"https://192.0.2.250:6443"`
	// Whether the API server is reachable. While it is not, the last known objects are kept.
	Connected bool `json:"connected" validate:"required"`
	// Why it can't be read.
	Reason string `json:"reason" validate:"required" example:""`
	// Errors and warnings about Kubernetes objects.
	Refused []RefusedView `json:"refused" validate:"required"`
} // @name Kubernetes

// RefusedView is something that Kubernetes wants and can't have.
type RefusedView struct {
	// The Kubernetes object, or the kvnet object that it defines.
	Object string `json:"object" validate:"required" example:"VirtualRouter edge"`
	Reason string `json:"reason" validate:"required" example:"spec: mac is required in KubevirtRouter"`
	// Whether the entry is only a warning, which does not keep the object from taking effect.
	Warning bool `json:"warning" validate:"required" example:"false"`
} // @name Refused

// RulesUnknown starts the warning of a Story whose rules could not be read.
const RulesUnknown = "its rules are not known: "

// Story is all that kvnet knows of one object.
type Story struct {
	// The object as GET shows it.
	Object json.RawMessage `json:"object" validate:"required" swaggertype:"object"`
	// The object without the fields that only responses have.
	Spec json.RawMessage `json:"spec,omitempty" swaggertype:"object"`
	// Where the spec comes from: REST, or an object of Kubernetes.
	Origin string `json:"origin" validate:"required" example:"REST"`
	// Whether the object works. It is absent if its rules are not known.
	Readiness *Readiness `json:"readiness,omitempty"`
	// The status: what kvnet has chosen or observed, and related objects.
	Decided []Detail `json:"decided,omitempty"`
	// The problems and warnings of the check that concern the object, the worst first.
	Findings []Finding `json:"findings,omitempty"`
	// The problems among the findings, as sentences.
	Problems []string `json:"problems,omitempty"`
	// The settings of the object that have no effect.
	Warnings []string      `json:"warnings,omitempty"`
	Waiting  []WaitingView `json:"waiting,omitempty"`
	Flows    []FlowView    `json:"flows,omitempty"`
	// Why flows and waiting could not be read. A warning repeats it.
	RulesError string `json:"rulesError,omitempty"`
	// Node and bridge of the switches in flows, by datapath id.
	Switches map[string]string `json:"switches,omitempty"`
	// The rules of a security group, or of a port's groups.
	SecurityRules []SecurityRuleSummary `json:"securityRules,omitempty"`
	// How to show the security groups that the object refers to, by id. A group whose id has its name is left out.
	GroupNames map[string]string `json:"groupNames,omitempty"`
	// The rules of a firewall policy, or of a port's policies in the order in which they decide.
	FirewallRules []FirewallRuleSummary `json:"firewallRules,omitempty"`
	// Its latest events, the oldest first.
	Events []PastEvent `json:"events,omitempty"`
} // @name Story

// SecurityRuleSummary is what a rule of a security group allows, as a row of a table.
type SecurityRuleSummary struct {
	Group     string `json:"group" validate:"required" example:"web"`
	ID        string `json:"id" validate:"required" example:"http"`
	Direction string `json:"direction" validate:"required" example:"ingress"`
	Family    string `json:"family" validate:"required" enums:"IPv4,IPv6"`
	Protocol  string `json:"protocol" validate:"required" example:"TCP"`
	// Ports, or the type and code of ICMP. Absent: all.
	Ports string `json:"ports,omitempty" example:"8000-8080"`
	// Whether the other end is the VM's pod, which forwards for ordinary Services.
	Cluster bool `json:"cluster,omitempty" example:"false"`
	// The other end. If all three are absent, it may have any address.
	RemotePrefix string `json:"remotePrefix,omitempty" example:"198.51.100.0/24"`
	RemoteGroup  string `json:"remoteGroup,omitempty"`
	Peer         string `json:"peer,omitempty" example:"namespaces with env=prod"`
	// Why the rule has no effect.
	NoEffect string `json:"noEffect,omitempty"`
} // @name SecurityRuleSummary

// FirewallRuleSummary is what a rule of a firewall policy matches, as a row of a table.
type FirewallRuleSummary struct {
	Policy    string `json:"policy" validate:"required" example:"no-smtp"`
	Priority  int32  `json:"priority" validate:"required" example:"100"`
	Action    string `json:"action" validate:"required" enums:"Allow,Deny,Pass"`
	Direction string `json:"direction" validate:"required" example:"egress"`
	Family    string `json:"family" validate:"required" enums:"IPv4,IPv6,both"`
	Protocol  string `json:"protocol" validate:"required" example:"TCP"`
	// Ports, or the type and code of ICMP. Absent: all.
	Ports string `json:"ports,omitempty" example:"25"`
	// The other end, in words.
	Peers string `json:"peers" validate:"required" example:"any except 10.0.0.0/8"`
} // @name FirewallRuleSummary
