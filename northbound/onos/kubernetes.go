package onos

import (
	"context"
	"fmt"

	"kvnet/northbound/client"
)

// Kubernetes says whether kvnet watches Kubernetes, from where ONOS has most of what it knows.
type Kubernetes struct {
	Server    string // empty: kvnet knows of none
	Connected bool
	Reason    string // why it isn't connected
}

// AskKubernetes asks kvnet.
func AskKubernetes(ctx context.Context, kvnet client.Client) (k Kubernetes, err error) {
	if err := kvnet.Get(ctx, "/kvnet/v1/kubernetes", &k); err != nil {
		return k, fmt.Errorf("ask whether kvnet watches Kubernetes: %w", err)
	}
	return k, nil
}

// Remarks say what Kubernetes has to do with the import, and how the objects can be had that are
// missing in s because ONOS's REST doesn't tell them.
func (k Kubernetes) Remarks(s State) []string {
	if k.Connected {
		return []string{fmt.Sprintf("kvnet watches Kubernetes at %s: networks, nodes, VMs and ONOS's own kinds come from there.", k.Server)}
	}
	var out []string
	const later = "Objects imported now are managed through REST, even if Kubernetes defines them later."
	if k.Server == "" {
		out = append(out, "kvnet does not watch Kubernetes (--kubeconfig). "+later)
	} else {
		out = append(out, fmt.Sprintf("kvnet can't read Kubernetes at %s: %s. %s", k.Server, k.Reason, later))
	}
	for _, name := range []string{Nodes, Ports} {
		if _, given := s[name]; !given {
			out = append(out, fmt.Sprintf("The %ss are missing: ONOS's REST API does not list them. Run `%s` in the ONOS shell, and pass its output with --%[1]ss.", name, kindOf(name).command))
		}
	}
	return out
}
