package api

import "kvnet/model"

// Member is a server of the cluster in the answer of GET /kvnet/v1/members.
type Member struct {
	Name string `json:"name"`
	// Address is host:port of its gossip; empty if this server has not met it.
	Address string `json:"address"`
	// State is alive, failed (it doesn't answer) or left (it was stopped).
	State  string `json:"state"`
	Leader bool   `json:"leader"`
	// Voter is false for a server that has not caught up yet, or is not among the
	// members of the store.
	Voter bool `json:"voter"`
	// Term is the newest term that the member knows; absent while it doesn't say so.
	Term    *uint32 `json:"term,omitempty"`
	Version string  `json:"version"`
	// Lag is by how many revisions of the store the member's snapshot is behind;
	// absent while it doesn't say so.
	Lag *int64 `json:"lag,omitempty"`
	// Switches is the number of switches that are connected to it; absent while it
	// doesn't say so.
	Switches *int `json:"switches,omitempty"`
} // @name rest.Member

// GatewayView is a gateway with the routers that it serves.
type GatewayView struct {
	Hostname string `json:"hostname" validate:"required" example:"gateway-1"`
	State    string `json:"state" validate:"required" enums:"PRE_ON_BOARD,ON_BOARDED,INIT,DEVICE_CREATED,COMPLETE,INCOMPLETE" example:"COMPLETE"`
	// Drained says whether routers leave the gateway and none come to it.
	Drained bool `json:"drained" validate:"required" example:"false"`
	// Routers are those that it serves, by name.
	Routers []string `json:"routers" validate:"required" example:"r1"`
	// RunVMs says that it is a worker too. It is absent for a dedicated gateway.
	RunVMs bool `json:"runVMs,omitempty" example:"true"`
} // @name Gateway

// Serves reports whether routers may come to the gateway.
func (v GatewayView) Serves() bool { return v.State == string(model.NodeComplete) && !v.Drained }
