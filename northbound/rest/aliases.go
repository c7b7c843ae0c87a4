package rest

import (
	"kvnet/northbound/api"
	"kvnet/northbound/rest/events"
	"kvnet/northbound/rest/gate"
)

// The response types are defined in package api, which clients import without the server.
type (
	// AdoptReport is [api.AdoptReport].
	AdoptReport = api.AdoptReport
	// AdoptView is [api.AdoptView].
	AdoptView = api.AdoptView
	// FlowView is [api.FlowView].
	FlowView = api.FlowView
	// FlowsReport is [api.FlowsReport].
	FlowsReport = api.FlowsReport
	// GatewayView is [api.GatewayView].
	GatewayView = api.GatewayView
	// KubernetesReport is [api.KubernetesReport].
	KubernetesReport = api.KubernetesReport
	// Member is [api.Member].
	Member = api.Member
	// RefusedView is [api.RefusedView].
	RefusedView = api.RefusedView
	// RemovedRule is [api.RemovedRule].
	RemovedRule = api.RemovedRule
	// Story is [api.Story].
	Story = api.Story
	// SwitchView is [api.SwitchView].
	SwitchView = api.SwitchView
	// WaitingView is [api.WaitingView].
	WaitingView = api.WaitingView
)

// ParseCookie calls [api.ParseCookie].
func ParseCookie(text string) (cookie, mask uint64, err error) { return api.ParseCookie(text) }

// AccountsConfig is [gate.AccountsConfig].
type AccountsConfig = gate.AccountsConfig

// EventLimits is [events.Limits].
type EventLimits = events.Limits
