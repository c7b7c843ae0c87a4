package kubernetes

import (
	"path"
	"sync"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/vmport"
)

// podResponses has what the last reconciliation of each pod has decided for the plugins that wait.
type podResponses struct {
	mu    sync.Mutex
	byPod map[string][]vmport.Response // by path
}

func (r *podResponses) set(pod string, responses []vmport.Response) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPod == nil {
		r.byPod = map[string][]vmport.Response{}
	}
	delete(r.byPod, pod)
	if len(responses) > 0 {
		r.byPod[pod] = responses
	}
}

func (r *podResponses) get(pod string, i *model.Interface) (_ vmport.Response, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, response := range r.byPod[pod] {
		if response.Link == i { // a repeated ADD can have the same name, but is another object
			return response, true
		}
	}
	return vmport.Response{}, false
}

// IPOf returns the value of the OVSDB key kvnet-ip for an interface whose plugin waits for the addresses of a pod.
// port is nil unless it gets some. known is false until that is decided.
func (w *Watcher) IPOf(i *model.Interface) (response string, port *model.Port, known bool) {
	var r vmport.Response
	switch a := w.now.Load(); {
	case !w.c.AttachPods:
		known = true
	case a != nil && a.session != nil:
		r, known = a.session.responseFor(i)
	}
	return r.Config.Encode(), r.Port, known
}

func (s *session) responseFor(i *model.Interface) (r vmport.Response, known bool) {
	objects := s.inputs.Cache.Snapshot()
	switch pod := objects.PodNamed(path.Dir(i.Pod)); {
	case pod == nil && objects.Forbidden(source.Pods):
		r.Config.Refusal = "kvnet may not list and watch pods. Ask the administrator to set the chart value attachPods"
	case pod == nil:
		return r, false
	case pod.VM.Pod.Static && path.Dir(i.ID) != string(pod.UID):
		r.Config.Refusal = staticPodRefusal
	default:
		return s.ports.responses.get(pod.Path(), i)
	}
	return r, true
}

// isOrdinaryPod reports whether an interface belongs to a pod that is known to run no VM. id is as in model.Interface.
func (s *session) isOrdinaryPod(id string) bool {
	return s.inputs.Cache.Snapshot().ByUID(source.Pods, path.Dir(id)) != nil
}
