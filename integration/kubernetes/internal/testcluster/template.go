package testcluster

import (
	"encoding/json"
	"fmt"
	"strings"
)

// parseVM reads what a VM needs from the JSON of its VirtualMachine.
func parseVM(text string) (*VM, error) {
	// The template's spec is copied whole into the instance, and also read in part.
	var whole struct {
		Metadata struct{ Namespace, Name, UID string }
		Spec     struct {
			Template struct {
				Metadata struct{ Labels, Annotations object }
				Spec     json.RawMessage
			}
		}
	}
	if err := json.Unmarshal([]byte(text), &whole); err != nil {
		return nil, err
	}
	template := whole.Spec.Template
	v := &VM{
		Namespace: whole.Metadata.Namespace, Name: whole.Metadata.Name, uid: whole.Metadata.UID,
		labels: template.Metadata.Labels, annotations: template.Metadata.Annotations,
	}
	var spec struct {
		Domain struct {
			Devices struct{ Interfaces []struct{ MACAddress string } }
		}
		Networks []struct {
			Name   string
			Multus struct{ NetworkName string }
		}
	}
	for _, to := range []any{&v.spec, &spec} {
		if err := json.Unmarshal(template.Spec, to); err != nil {
			return nil, err
		}
	}
	if len(spec.Networks) != 1 || len(spec.Domain.Devices.Interfaces) != 1 {
		return nil, fmt.Errorf("it has %d networks and %d interfaces, want one of each", len(spec.Networks), len(spec.Domain.Devices.Interfaces))
	}
	v.iface, v.requestedMAC = spec.Networks[0].Name, spec.Domain.Devices.Interfaces[0].MACAddress
	v.networkNamespace, v.networkName = v.Namespace, spec.Networks[0].Multus.NetworkName
	if namespace, name, ok := strings.Cut(v.networkName, "/"); ok {
		v.networkNamespace, v.networkName = namespace, name
	}
	return v, nil
}
