package api

import (
	"encoding/json"

	"kvnet/model"
)

// FlowsReport is the answer of GET /kvnet/v1/flows.
type FlowsReport struct {
	Flows   []FlowView    `json:"flows" validate:"required"`
	Waiting []WaitingView `json:"waiting" validate:"required"`
} // @name Flows

// FlowView is a rule that an owner wants on a switch.
type FlowView struct {
	Switch string `json:"switch" validate:"required"`
	Owner  string `json:"owner" validate:"required"`
	// Rule is the rule as ovs-ofctl writes it.
	Rule string `json:"rule" validate:"required"`
	// State is installed, pending, refused or conflict; Reason says more.
	State  string `json:"state" validate:"required" enums:"installed,pending,refused,conflict"`
	Reason string `json:"reason" validate:"required"`
} // @name Flow

// WaitingView says what an owner waits for.
type WaitingView struct {
	Owner string `json:"owner" validate:"required"`
	For   string `json:"for" validate:"required"`
} // @name Waiting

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
	// TLS says whether the switch is connected over TLS.
	TLS bool `json:"tls" validate:"required"`
	// Bridge is its name on the node, if a node names it.
	Bridge string `json:"bridge,omitempty"`
} // @name Switch

// KubernetesReport is the answer of GET /kvnet/v1/kubernetes.
type KubernetesReport struct {
	// The URL of the API server; empty if nobody has told where one is.
	Server string `json:"server" validate:"required" example:"https://192.0.2.250:6443"`
	// Whether it can be read. While it can't, what came from there stays as it is.
	Connected bool `json:"connected" validate:"required"`
	// Why it can't be read.
	Reason string `json:"reason" validate:"required" example:""`
	// What objects of Kubernetes want and can't have, and what doesn't fit about them.
	Refused []RefusedView `json:"refused" validate:"required"`
} // @name Kubernetes

// RefusedView is something that Kubernetes wants and can't have.
type RefusedView struct {
	// The object of Kubernetes, or what it wants.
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
	// Who has written it.
	Origin string `json:"origin" validate:"required" example:"REST"`
	// What the leader has decided or seen, and what belongs to the object.
	Decided []Detail `json:"decided,omitempty"`
	// What of the object has no effect.
	Warnings []string      `json:"warnings,omitempty"`
	Waiting  []WaitingView `json:"waiting,omitempty"`
	Flows    []FlowView    `json:"flows,omitempty"`
	// Its latest events, the oldest first.
	Events []PastEvent `json:"events,omitempty"`
} // @name Story
