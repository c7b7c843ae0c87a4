package api

import (
	"slices"

	"kvnet/model"
)

// allocatable is a field that the store can fill in.
type allocatable struct {
	path  string
	value **string
	// placeholder is a valid value, which stands in while the body is validated.
	placeholder string
}

// unallocated returns the allocatable fields that a body leaves out.
func unallocated(body any) []allocatable {
	const address = "240.0.0.1" // reserved, so no other field has it
	var fields []allocatable
	switch b := body.(type) {
	case *Network:
		if model.NetworkType(text(b.Type)).IsTunnel() {
			fields = append(fields, allocatable{"segmentId", &b.SegmentID, "1"})
		}
	case *Router:
		fields = append(fields, allocatable{"mac", &b.MAC, "02:00:00:00:00:01"})
		if len(b.External) > 0 {
			fields = append(fields, allocatable{"external.ip", &b.External[0].IP, address})
		}
	case *FloatingIP:
		fields = append(fields, allocatable{"floatingIp", &b.FloatingIP, address})
	case *LoadBalancer:
		fields = append(fields, allocatable{"vip", &b.VIP, address})
	}
	return slices.DeleteFunc(fields, func(f allocatable) bool { return *f.value != nil })
}

// Unallocated returns the paths of the fields that a body leaves for the server to allocate.
func Unallocated(body any) (paths []string) {
	for _, f := range unallocated(body) {
		paths = append(paths, f.path)
	}
	return paths
}
