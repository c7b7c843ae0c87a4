package kubevirt

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"reflect"
	"time"
)

// Webhook changes a VirtualMachine that is being updated.
type Webhook func(old, next Object)

// KubeMacPool stamps a VM whose annotations change.
func KubeMacPool(old, next Object) {
	annotations := child(next, "metadata", "annotations")
	if annotations != nil && !reflect.DeepEqual(annotations, child(old, "metadata", "annotations")) {
		annotations["kubemacpool.io/transaction-timestamp"] = time.Now().Format(time.RFC3339Nano)
	}
}

// EncodeSpec is KubeVirt's webhook from version 1.8. It drops the null timestamps that earlier versions have stored.
func EncodeSpec(_, next Object) {
	spec := child(next, "spec")
	volumes, _ := spec["dataVolumeTemplates"].([]any)
	for _, x := range append([]any{spec["template"]}, volumes...) {
		template, _ := x.(Object)
		if metadata := child(template, "metadata"); metadata["creationTimestamp"] == nil {
			delete(metadata, "creationTimestamp")
		}
	}
}

// ServeWebhooks serves webhooks on loopback. The manifest makes an API server call them.
func ServeWebhooks(hooks ...Webhook) (manifest string, stop func()) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review Object
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		request := child(review, "request")
		next := child(request, "object")
		for _, hook := range hooks {
			hook(child(request, "oldObject"), next)
		}
		patch := encode([]Object{
			{"op": "replace", "path": "/spec", "value": next["spec"]},
			{"op": "replace", "path": "/metadata", "value": next["metadata"]},
		})
		review["response"] = Object{"uid": request["uid"], "allowed": true, "patchType": "JSONPatch", "patch": []byte(patch)}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review) // the API server reports a broken response
	}))
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return encode(Object{
		"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration", "metadata": Object{"name": "simulator"},
		"webhooks": []Object{{
			"name": "simulator.kubevirt.io", "sideEffects": "None", "admissionReviewVersions": []string{"v1"},
			"clientConfig": Object{"url": server.URL, "caBundle": ca},
			"rules": []Object{{
				"apiGroups": []string{Machines.Group}, "apiVersions": []string{Machines.Version},
				"resources": []string{Machines.Resource}, "operations": []string{"UPDATE"},
			}},
		}},
	}), server.Close
}
