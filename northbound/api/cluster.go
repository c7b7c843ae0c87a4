package api

import "kvnet/model"

// Member is a server of the cluster in the answer of GET /kvnet/v1/members.
type Member struct {
	Name string `json:"name"`
	// The member's gossip address as host:port; empty if this server has never seen it.
	Address string `json:"address"`
	// alive, failed (unresponsive) or left (stopped).
	State  string `json:"state"`
	Leader bool   `json:"leader"`
	// False if the server has not caught up yet, or is not a member of the store.
	Voter bool `json:"voter"`
	// The newest term that the member knows; absent if unknown.
	Term    *uint32 `json:"term,omitempty"`
	Version string  `json:"version"`
	// The number of store revisions that the member is behind; absent if unknown.
	Lag *int64 `json:"lag,omitempty"`
	// The number of switches connected to the member; absent if unknown.
	Switches *int `json:"switches,omitempty"`
} // @name rest.Member

// GatewayView is a gateway with the routers that it serves.
type GatewayView struct {
	Hostname string `json:"hostname" validate:"required" example:"gateway-1"`
	State    string `json:"state" validate:"required" enums:"PRE_ON_BOARD,ON_BOARDED,INIT,DEVICE_CREATED,COMPLETE,INCOMPLETE" example:"COMPLETE"`
	// Whether the gateway is drained.
	Drained bool `json:"drained" validate:"required" example:"false"`
	// True if the gateway's Node in Kubernetes is cordoned, so that routers avoid it.
	Cordoned bool `json:"cordoned,omitempty" example:"true"`
	// The names of the routers on the gateway.
	Routers []string `json:"routers" validate:"required" example:"r1"`
	// The ids of the distributed floating IPs that the node answers for because it runs their VMs.
	FloatingIPs []string `json:"floatingIps,omitempty" example:"fip-1"`
	// True if the node is also a worker. Absent for a dedicated gateway.
	RunVMs bool `json:"runVMs,omitempty" example:"true"`
} // @name Gateway

// Serves reports whether routers may come to the gateway.
func (v GatewayView) Serves() bool { return v.State == string(model.NodeComplete) && !v.Drained }
