package externalids

import (
	"encoding/json"
	"net/netip"
)

// Keys of an Interface row by which the CNI plugin gets the addresses of a pod.
const (
	// IPRequest says that the plugin waits for an IPResponse. Its value is "true".
	IPRequest = "kvnet-ip-request"
	// IPResponse is an IPConfig in JSON. It stays, and tells later leaders what the pod has.
	IPResponse = "kvnet-ip"
	// OmittedRoutes has the routes of that response which overlap another interface of the pod, separated by spaces.
	OmittedRoutes = "kvnet-omitted-routes"
)

// NotALauncher is the MACRefusal for a pod that only has the name of a VM's. The plugin then attaches it like any other pod.
const NotALauncher = "no VirtualMachineInstance owns the pod"

// IPConfig is the leader's response to an IPRequest. An empty one leaves the interface without a port.
// It is stored, so fields may be added, and none may change.
type IPConfig struct {
	// Refusal is the cause and the remedy of an ADD that must fail.
	Refusal string `json:"refusal,omitempty"`
	// Network is the id of the port's network.
	Network string `json:"network,omitempty"`
	MAC     string `json:"mac,omitempty"`
	// Subnets is empty for a plain network.
	Subnets []Subnet `json:"subnets,omitempty"`
}

// Subnet is the part of an IPConfig for one address family.
type Subnet struct {
	Prefix netip.Prefix `json:"prefix"`
	// Address is invalid if the pod gets none.
	Address netip.Addr `json:"address,omitzero"`
	Gateway netip.Addr `json:"gateway"`
	// Routes are the destinations that the pod reaches through Gateway.
	Routes []netip.Prefix `json:"routes,omitempty"`
}

// ParseIPConfig reads the value of IPResponse.
func ParseIPConfig(text string) (c IPConfig, err error) {
	err = json.Unmarshal([]byte(text), &c)
	return c, err
}

// Encode returns the value of IPResponse.
func (c IPConfig) Encode() string {
	text, _ := json.Marshal(c) // texts and addresses cannot fail
	return string(text)
}
