package api

import (
	"kvnet/model"
)

// APIConfig is ONOS's form of the configuration of the Kubernetes API. The
// state is written and never read.
type APIConfig struct {
	// The protocol of the API server.
	Scheme *string `json:"scheme" validate:"required,oneof=HTTP HTTPS" example:"HTTPS"`
	// The address of the API server.
	IPAddress *string `json:"ipAddress" validate:"required,address" example:"192.0.2.250" format:"ip"`
	// The TCP port of the API server.
	Port *int32 `json:"port" validate:"required" example:"6443" minimum:"1" maximum:"65535"`
	// The current state. Read-only.
	State *string `json:"state" read:"-" readonly:"true" enums:"CONNECTED,DISCONNECTED" example:"DISCONNECTED"`
	// A label for the data center, or null. It has no effect.
	DatacenterID *string `json:"datacenterId" example:"one" extensions:"x-nullable"`
	// A label for the cluster, or null. It has no effect.
	ClusterID *string `json:"clusterId" example:"one" extensions:"x-nullable"`
	// The CA certificate, as base64 of PEM. HTTPS needs it, and either a token or a client certificate and key.
	CACertData *string `json:"caCertData,omitempty" example:"LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0t"`
	// The client certificate, as base64 of PEM.
	ClientCertData *string `json:"clientCertData,omitempty" example:"LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0t"`
	// A credential. It is write-only.
	ClientKeyData *string `json:"clientKeyData,omitempty" example:"LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0t"`
	// A credential. It is write-only.
	Token *string `json:"token,omitempty" example:""`
	// The DNS name of ONOS's Service. It has no effect.
	ServiceFQDN *string `json:"serviceFqdn,omitempty" example:"kubernetes.example.org"`
	// The DNS name of the API server. It is resolved once, when the configuration is stored, to an address of the family of ipAddress.
	APIServerFQDN *string `json:"apiServerFqdn,omitempty" example:""`
	// ONOS's controller address. It has no effect: switches connect to the addresses that the servers advertise.
	ControllerIP *string `json:"controllerIp,omitempty" validate:"omitempty,address" example:"192.0.2.251" format:"ip"`
} // @name KubevirtApiConfig

// The states of the connection to the Kubernetes API.
const (
	Connected    = "CONNECTED"
	Disconnected = "DISCONNECTED"
)

// Entity implements Body.
func (*APIConfig) Entity() string { return "KubevirtApiConfig" }

// Check implements Body.
func (a *APIConfig) Check(f *model.Faults) {
	a.Apply(nil).(*model.APIConfig).Validate(f)
	a.checkCredentials(f)
}

// checkCredentials wants what HTTPS needs: a client certificate with everything
// about it, or a token in place of one (row C9 of docs/develop/onos-differences.md; ONOS wants
// the certificate in any case).
func (a *APIConfig) checkCredentials(f *model.Faults) {
	if model.APIScheme(*a.Scheme) != model.SchemeHTTPS {
		return
	}
	if text(a.Token) != "" && text(a.ClientCertData) == "" && text(a.ClientKeyData) == "" {
		return
	}
	for _, p := range []struct {
		name  string
		value *string
	}{{"caCertData", a.CACertData}, {"clientCertData", a.ClientCertData}, {"clientKeyData", a.ClientKeyData}} {
		switch {
		case p.value == nil:
			f.Add("%s is required in %s for the scheme HTTPS, unless a token replaces the client certificate", p.name, a.Entity())
		case *p.value == "":
			f.Add("%s is empty: API Config %s cannot be null", p.name, p.name)
		}
	}
}

// Key implements Object.
func (a *APIConfig) Key() string { return model.APIConfigKey }

// Apply implements Object.
func (a *APIConfig) Apply(model.Object) model.Object {
	return &model.APIConfig{
		Scheme:         model.APIScheme(*a.Scheme),
		IPAddress:      address(a.IPAddress),
		Port:           *a.Port,
		DatacenterID:   a.DatacenterID,
		ClusterID:      a.ClusterID,
		CACertData:     a.CACertData,
		ClientCertData: a.ClientCertData,
		ClientKeyData:  model.Secret(text(a.ClientKeyData)),
		Token:          model.Secret(text(a.Token)),
		ServiceFQDN:    a.ServiceFQDN,
		APIServerFQDN:  a.APIServerFQDN,
		ControllerIP:   address(a.ControllerIP),
	}
}

// APIConfigOf returns a configuration without its secrets as clients see it, while nobody is
// connected.
func APIConfigOf(c *model.APIConfig) *APIConfig {
	return &APIConfig{
		Scheme:         new(string(c.Scheme)),
		IPAddress:      addressText(c.IPAddress),
		Port:           &c.Port,
		State:          new(Disconnected),
		DatacenterID:   c.DatacenterID,
		ClusterID:      c.ClusterID,
		CACertData:     c.CACertData,
		ClientCertData: c.ClientCertData,
		ServiceFQDN:    c.ServiceFQDN,
		APIServerFQDN:  c.APIServerFQDN,
		ControllerIP:   addressText(c.ControllerIP),
	}
}
