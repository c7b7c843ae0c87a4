package defaults

import (
	"crypto/sha256"
	"fmt"
)

// HashedInterfaceName returns the name that KubeVirt gives the pod interface of a secondary network.
func HashedInterfaceName(name string) string {
	const length = len("pod") + 11
	return fmt.Sprintf("pod%x", sha256.Sum256([]byte(name)))[:length]
}
