package act

import (
	"hash/fnv"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// ToLeader sends the whole frame to the leader.
var ToLeader flow.Action = flow.Output{Port: flow.Controller, MaxLen: 0xffff}

// portMeters bounds the meters of a bridge for packets to the controller.
const portMeters = 1 << 12

// PortMeter limits all that a port sends to the leader and the agent.
func PortMeter(port model.MAC) flow.Action {
	h := fnv.New32a()
	h.Write(port[:])
	return flow.Meter{ID: flow.MeterIDPorts + h.Sum32()%portMeters}
}
