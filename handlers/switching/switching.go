// Package switching computes the Ethernet behaviour of the bridges that VMs attach to: which port and
// segment a frame is from, and which ports and uplinks get it.
package switching

import (
	"kvnet/handlers"
	"kvnet/handlers/counted"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const name = "switching"

// New makes the handler. It has an owner for each port, for each worker, and for each tunnel network on it.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.For(port), rule.For(node), shared.ForTunnelWorkers(tunnelFloods)}}
}

// Counters count a port's traffic: on its interface if that is known, and else by its MAC.
var Counters = []handlers.Counter{
	{Kind: model.KindPort, Table: flow.TableClassify, As: counted.Interface, If: recognisesPort},
	{Kind: model.KindPort, Table: flow.TableClassifyMAC, As: counted.Sent, If: recognisesPort},
	{Kind: model.KindPort, Table: flow.TableForward, As: counted.Received, If: func(r flow.Rule) bool { return r.Goto == flow.TableIngress }},
}

func recognisesPort(r flow.Rule) bool { return r.Goto == flow.TablePortSecurity }
