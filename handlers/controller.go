package handlers

import "kvnet/southbound/flow"

// HeadersToController hands the headers of a packet to the leader.
var HeadersToController = flow.Output{Port: flow.Controller, MaxLen: 128}

// Register 0 of a packet in a gateway's table 32 says whether it is done with the way by which
// clients of a balancer come back to their own network (Lb-H1).
var (
	PastHairpin   = flow.Load{Field: Field(RegPastHairpin), Value: 1}
	BeforeHairpin = flow.Register(RegPastHairpin, 0)
)
