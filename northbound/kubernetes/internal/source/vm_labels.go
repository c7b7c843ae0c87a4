package source

import (
	"crypto/sha1"
	"encoding/hex"
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/northbound/kubernetes/internal/team"
)

// launcherLabels returns the labels of an instance's launcher pod. They follow from the instance, so kvnet reads no pods.
// The instance that a template describes has no UID.
func launcherLabels(instance *metav1.ObjectMeta, hostname string) team.Labels {
	if hostname == "" {
		hostname, _, _ = strings.Cut(instance.Name, ".")
		hostname = hostname[:min(len(hostname), content.LabelValueMaxLength)]
	}
	added := map[string]string{"kubevirt.io": "virt-launcher", "vm.kubevirt.io/name": hostname, "vmi.kubevirt.io/id": instanceID(instance.Name)}
	if instance.UID != "" {
		added["kubevirt.io/created-by"] = string(instance.UID)
	}
	const sidecar = "sidecar.istio.io/inject"
	if value, ok := instance.Annotations[sidecar]; ok {
		added[sidecar] = value
	}
	out := team.Labels{Pod: maps.Clone(added)}
	for key, value := range instance.Labels {
		if replacement, ok := added[key]; !ok {
			out.Pod[key] = value
		} else if replacement != value {
			out.Instance = instance.Labels
		}
	}
	return out
}

// instanceID is the label by which `virtctl expose` selects. A name that is too long for a label ends in a hash.
func instanceID(name string) string {
	if len(name) <= content.LabelValueMaxLength {
		return name
	}
	sum := sha1.Sum([]byte(name))
	suffix := "-" + hex.EncodeToString(sum[:4])
	return name[:content.LabelValueMaxLength-len(suffix)] + suffix
}
