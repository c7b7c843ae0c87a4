package kubernetes

import (
	"fmt"
	"slices"
	"sync"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/vmport"
)

const staticPodRefusal = "a static pod cannot join a network. Use a DaemonSet"

// podRefusals has the last refusal of each pod that has not started. No finding lasts that long, because the plugin
// withdraws its request at once. A new leader learns them from the kubelets' next attempts.
type podRefusals struct {
	mu    sync.Mutex
	byPod map[string]vmport.Response // by path
}

func awaitsSandbox(o *source.Object) bool {
	return o != nil && !o.VM.Pod.HasSandbox && !o.VM.Pod.IsEnding()
}

// update takes the responses of a reconciliation.
func (r *podRefusals) update(in source.Input, path string, responses []vmport.Response) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !awaitsSandbox(in.At(source.Pods, path)) {
		delete(r.byPod, path)
		return
	}
	if r.byPod == nil {
		r.byPod = map[string]vmport.Response{}
	}
	for _, response := range responses {
		if response.Config.Refusal != "" {
			r.byPod[path] = response
		} else if last, ok := r.byPod[path]; ok && last.Link.ID == response.Link.ID {
			delete(r.byPod, path)
		}
	}
}

// reason returns why the leader has refused an interface of a pod, or "".
func (r *podRefusals) reason(pod *source.Object, name string) string {
	if pod.VM.Pod.Static {
		return staticPodRefusal
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.byPod[pod.Path()]; ok && last.Link.ID == pod.PodInterfaceID(name) {
		return last.Config.Refusal
	}
	return ""
}

// report lists the pods that cannot start.
func (r *podRefusals) report(in source.Input) (out []Refused) {
	for _, pod := range in.All(source.Pods) {
		if !awaitsSandbox(pod) {
			continue
		}
		if why := r.explain(in, pod); why != "" {
			out = append(out, Refused{Object: pod.String(), Reason: why, Remedy: fmt.Sprintf("read its events: kubectl -n %s describe pod %s", pod.Namespace, pod.Name)})
		}
	}
	return out
}

// explain returns "" for a pod that may be waiting for something else, such as a volume.
func (r *podRefusals) explain(in source.Input, pod *source.Object) string {
	missing := vmport.MissingInterfaces(in, pod)
	for _, name := range missing {
		if why := r.reason(pod, name); why != "" {
			return fmt.Sprintf("it cannot start, because interface %q is refused: %s", name, why)
		}
	}
	if slices.Contains(missing, "eth0") {
		return "it cannot start, because a network of kvnet cannot be a pod's eth0"
	}
	// The plugin does not tell the leader of its own refusals, but they leave a port without an interface.
	if slices.ContainsFunc(in.PortsOf(pod), func(p *model.Port) bool { return slices.Contains(missing, p.Origin.Part) }) {
		return "it has a port, but no sandbox, as when the plugin refuses a network that overlaps another of its interfaces"
	}
	return ""
}
