package handlers

import (
	"kvnet/handlers/internal/reg"
	"kvnet/southbound/flow"
)

// HeadersToController hands the headers of a packet to the leader.
var HeadersToController = flow.Output{Port: flow.Controller, MaxLen: 128}

// Register 0 of a packet in a gateway's table 32 says whether it is done with the way by which
// clients of a balancer come back to their own network (Lb-H1).
var (
	PastHairpin   = reg.PastHairpin.Load()
	BeforeHairpin = reg.BeforeHairpin.Match()
)
