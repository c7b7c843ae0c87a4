package api

// The states of a PortBinding.
const (
	PortUnbound   = "unbound"
	PortBound     = "bound"
	PortMigrating = "migrating"
)

// PortBinding says where the VM of a port is attached.
type PortBinding struct {
	MAC string `json:"macAddress" validate:"required" example:"02:00:00:00:00:11" format:"mac"`
	// The worker that runs the VM. Absent if it is not known.
	Node string `json:"node,omitempty" example:"worker-1"`
	// The interface to which the port is bound.
	Interface string `json:"interface,omitempty" example:"veth1"`
	// A migrating port is bound, and also attached on another worker.
	State string `json:"state" validate:"required" enums:"unbound,bound,migrating" example:"bound"`
} // @name PortBinding
