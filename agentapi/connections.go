package agentapi

import "kvnet/model/connlog"

const (
	// ConnectionsPath takes a POST of a list of PortConnections. The agent sends it to all servers, because each may come
	// to lead. Ports that the node does not log are ignored: the agent or the server may lag behind.
	ConnectionsPath = "/v1/connections"
	// MaxReportedPorts bounds that list.
	MaxReportedPorts = 100
	// MaxReportedConnections bounds the sum of its connections, and so the size of the request.
	MaxReportedConnections = 1000
)

// PortConnections are the recent denied and audited connections of a port.
type PortConnections struct {
	connlog.PortID
	Connections []connlog.Connection `json:"connections"`
}
