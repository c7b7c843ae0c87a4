package vmport

import (
	"fmt"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
)

func (r *request) isPlain() bool { return r.in.DB.Network(r.attachment.network).IsPlain() }

// fitToPlain drops the requests that a plain network cannot serve, with a note. It refuses a pod's, because a container
// cannot configure the address itself.
func (r *request) fitToPlain() error {
	if !r.isPlain() {
		return nil
	}
	network := r.attachment.network
	if r.pod.isWaiting() {
		if entry := r.vm.VM.Pod.Entries[r.Name]; entry.IP.IsValid() || entry.IP6.IsValid() {
			return fmt.Errorf("ips cannot be requested, because network %s is plain", network)
		}
	}
	if r.pod.isConfigured() && r.pod.has.IP.IsValid() {
		return fmt.Errorf("network %s has become plain since the pod started", network)
	}
	warnIf := func(isSet bool, field string) {
		if isSet {
			r.warn(diagnosis.IdleField, "%s has no effect: network %s is plain, so kvnet neither assigns addresses nor filters there", field, network)
		}
	}
	warnIf(r.asked.IP != "", "ipAddress")
	warnIf(len(r.asked.Allowed) > 0, "allowedAddresses")
	warnIf(len(r.asked.MACs) > 0, "allowedMacs")
	warnIf(len(r.groups) > 0, "annotation "+source.SecurityGroupsAnnotation)
	r.asked = source.Addressing{Bandwidth: r.asked.Bandwidth, KeepsBandwidth: r.asked.KeepsBandwidth}
	r.groups = nil

	if p := r.current(); p != nil && handlers.CheckPlainLimit(r.in.DB.View, p) != nil {
		r.warn(diagnosis.LimitExceeded, "it passes no traffic, because the plain network %s has %d older ports: delete a VM there", network, model.MaxPlainPorts)
	}
	return nil
}
