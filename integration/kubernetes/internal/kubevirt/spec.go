package kubevirt

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// spec is what the simulator reads of an instance's spec.
type spec struct {
	Hostname string
	Domain   struct {
		Devices struct{ Interfaces []interfaceSpec }
	}
	Networks []networkSpec
}

type interfaceSpec struct{ Name, MACAddress, State string }

type networkSpec struct {
	Name   string
	Multus *struct { // nil: the pod network
		NetworkName string
		Default     bool
	}
}

// readSpec refuses networks and interfaces that do not pair up, as KubeVirt's admission webhook does.
func readSpec(o Object) (s spec, err error) {
	if err := decode(o, &s); err != nil {
		return s, fmt.Errorf("read the spec: %w", err)
	}
	for _, n := range s.Networks {
		if !slices.ContainsFunc(s.Domain.Devices.Interfaces, func(i interfaceSpec) bool { return i.Name == n.Name }) {
			err = errors.Join(err, fmt.Errorf("network %q has no interface", n.Name))
		}
	}
	for _, i := range s.Domain.Devices.Interfaces {
		if s.network(i.Name).Name == "" {
			err = errors.Join(err, fmt.Errorf("interface %q has no network", i.Name))
		}
	}
	return s, err
}

func (s spec) network(name string) networkSpec {
	for _, n := range s.Networks {
		if n.Name == name {
			return n
		}
	}
	return networkSpec{}
}

// attachments returns the interfaces that a new pod in a namespace gets, without their configurations.
func (s spec) attachments(namespace string) (out []Attachment) {
	for _, i := range s.Domain.Devices.Interfaces {
		if i.State == "absent" {
			continue
		}
		a := Attachment{name: i.Name, Interface: primaryInterface, RequestedMAC: i.MACAddress, down: i.State == "down"}
		if multus := s.network(i.Name).Multus; multus != nil {
			a.definition = Ref{Definitions, namespace, multus.NetworkName}
			if namespace, name, ok := strings.Cut(multus.NetworkName, "/"); ok {
				a.definition = Ref{Definitions, namespace, name}
			}
			if !multus.Default {
				a.Interface = fmt.Sprintf("pod%x", sha256.Sum256([]byte(i.Name)))[:14]
			}
		}
		out = append(out, a)
	}
	return out
}
