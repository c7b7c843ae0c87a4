package kubernetes

import (
	"maps"
	"strings"
	"testing"

	"kvnet/internal/test/testenv"
)

// The definitions are those that a live ONOS served. Three of them have no vlan, which is worth a warning.
func TestWarningsAreToldApartFromRefusals(t *testing.T) {
	w := newWorld(t)
	w.sh("kubectl apply -f testdata/onos-definitions.json")
	w.sh(`kubectl apply -f - <<'EOF'
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: broken, annotations: {network-config: '{"type":"VXLAN"}'}}
spec: {config: '{}'}
EOF`)
	w.until(networking+"/network", "tenant-a", "tenant-b", "office", "external")
	w.until(watch, "default/broken")
	var report struct {
		Refused []struct {
			Object  string
			Warning bool
		}
	}
	if err := w.kvnet.Read(w.ctx, watch, &report); err != nil {
		t.Fatal(err)
	}
	got := map[string]bool{}
	for _, r := range report.Refused {
		got[strings.TrimPrefix(r.Object, "NetworkAttachmentDefinition default/")] = r.Warning
	}
	if want := map[string]bool{"broken": false, "external": true, "tenant-a": true, "tenant-b": true}; !maps.Equal(got, want) {
		t.Errorf("warnings %v, want %v", got, want)
	}
}

func TestAFaultThatRecursRenewsItsEvent(t *testing.T) {
	w := newWorld(t)
	configure := func(config string) {
		w.sh(`kubectl apply -f - <<'EOF'
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: broken, annotations: {network-config: '` + config + `'}}
spec: {config: '{}'}
EOF`)
	}
	const (
		events  = "kubectl get events --field-selector involvedObject.name=broken "
		longAgo = "2020-01-01T00:00:00Z"
	)
	configure(`{"type":"VXLAN"}`)
	var name string
	testenv.Until(t, "the fault has an event", func() bool {
		name = w.sh(events + "-o name")
		return name != ""
	})
	w.sh("kubectl patch " + name + ` -p '{"firstTimestamp":"` + longAgo + `","lastTimestamp":"` + longAgo + `"}'`)
	configure(`{"type":"unknown"}`)
	configure(`{"type":"VXLAN"}`)
	testenv.Until(t, "the event has the present time", func() bool {
		return !strings.Contains(w.sh("kubectl get "+name+" -o 'jsonpath={.firstTimestamp} {.lastTimestamp}'"), longAgo)
	})
}
