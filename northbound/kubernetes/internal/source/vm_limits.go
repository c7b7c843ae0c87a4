package source

import (
	"k8s.io/apimachinery/pkg/util/validation"

	"kvnet/model"
)

// The limits of a VM. Those of each port are the model's.
const (
	// MaxInterfaces counts the interfaces in networks of Multus.
	MaxInterfaces = 64
	// MaxInterfaceName is in bytes. The name is stored in the origin of the port.
	MaxInterfaceName = validation.DNS1123SubdomainMaxLength
	// maxPods is how many pods of an instance are read. It is more than a port has ids, for ports that have more already.
	maxPods = 4 * model.MaxInterfaceIDs
	// MaxAllowedAddresses bounds the allowedAddresses of all interfaces together.
	MaxAllowedAddresses = 4 * model.MaxAllowedAddresses
)

// OverLimit returns an error if a list has more entries than its limit.
func OverLimit(field string, count, limit int) error {
	if count <= limit {
		return nil
	}
	return &model.LimitError{Field: field, Unit: "entries", Count: count, Limit: limit}
}
