package agentapi

import (
	"kvnet/model"
	"kvnet/northbound/api"
)

const (
	// DefaultCapturePort is where an agent with --capture listens. Servers read the port in its host report.
	DefaultCapturePort = 8185
	// CapturePath is the only request of a server to an agent. It takes a POST of a CaptureRequest, and streams an
	// api.CaptureChunk in each line. The status 409 says that the capture cannot start now.
	CapturePath = "/v1/capture"
)

// CaptureRequest asks for the packets of an interface.
type CaptureRequest struct {
	Query     api.CaptureQuery `json:"query"`
	Interface string           `json:"interface"`
	// MAC and InterfaceIDs say whose interface it must be, as in model.Port. MAC is zero if only the pod counts.
	MAC          model.MAC `json:"mac,omitzero"`
	InterfaceIDs []string  `json:"interfaceIds,omitempty"`
}
