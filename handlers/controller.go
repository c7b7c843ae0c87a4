package handlers

import (
	"kvnet/handlers/internal/reg"
	"kvnet/southbound/flow"
)

// HeadersToController hands the headers of a packet to the leader.
var HeadersToController = flow.Output{Port: flow.Controller, MaxLen: 128}

// PastHairpin marks a packet on a gateway that needs no translation to return into its own network.
var PastHairpin = reg.PastHairpin.Load()
