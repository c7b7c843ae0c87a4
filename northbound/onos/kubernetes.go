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
		return []string{fmt.Sprintf("Kvnet watches Kubernetes at %s: networks, nodes, VMs and ONOS's own kinds come from there.", k.Server)}
	}
	var out []string
	const later = "What is imported before it does is REST's, and stays so if Kubernetes has it, too."
	if k.Server == "" {
		out = append(out, "Kvnet watches no Kubernetes (--kubeconfig). "+later)
	} else {
		out = append(out, fmt.Sprintf("Kvnet can't read Kubernetes at %s: %s. %s", k.Server, k.Reason, later))
	}
	for _, name := range []string{Nodes, Ports} {
		if _, given := s[name]; !given {
			out = append(out, fmt.Sprintf("The %ss are missing: ONOS's REST doesn't tell them. Give the list that `%s` prints in ONOS's shell by --%[1]ss.", name, kindOf(name).command))
		}
	}
	return out
}
