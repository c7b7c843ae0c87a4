package source

import (
	"crypto/sha1"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/northbound/kubernetes/internal/team"
)

// launcherLabels returns the labels that KubeVirt adds to those of an instance in its launcher pod. They follow from the
// instance, so kvnet reads no pods. The instance that a template describes has no UID.
func launcherLabels(instance *metav1.ObjectMeta, hostname string) map[string]string {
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
	return added
}

// labelSources are the parts from which a VM's Labels follow.
type labelSources struct {
	// template has those of a VirtualMachine's template, and own those of an instance that it has not got from there.
	template, own map[string]string
	launcher      map[string]string
	// misplaced has those that only a VirtualMachine's own metadata has.
	misplaced map[string]string
}

func templateLabels(machine, template *metav1.ObjectMeta, hostname string) labelSources {
	s := labelSources{template: template.Labels, launcher: launcherLabels(template, hostname), misplaced: maps.Clone(machine.Labels)}
	maps.DeleteFunc(s.misplaced, func(key, value string) bool {
		inTemplate, ok := template.Labels[key]
		return ok && inTemplate == value
	})
	return s
}

// statusLabels are those that KubeVirt itself keeps on an instance.
var statusLabels = []string{"kubevirt.io/nodeName", "kubevirt.io/migrationTargetNodeName", "kubevirt.io/outdatedLauncherImage"}

// instanceLabels takes a label for the template's if only KubeVirt's controller manages it.
func instanceLabels(instance *metav1.ObjectMeta, hostname string) labelSources {
	isInherited := map[string]bool{}
	for _, entry := range instance.ManagedFields {
		var managed struct {
			Metadata struct {
				Labels map[string]struct{} `json:"f:labels"`
			} `json:"f:metadata"`
		}
		if entry.FieldsV1 != nil {
			text, _ := entry.FieldsV1.MarshalJSON()
			_ = json.Unmarshal(text, &managed) // a label without a known manager counts as the instance's own
		}
		for field := range managed.Metadata.Labels {
			key := strings.TrimPrefix(field, "f:")
			was, seen := isInherited[key]
			isInherited[key] = entry.Manager == "virt-controller" && (was || !seen)
		}
	}
	s := labelSources{template: map[string]string{}, own: map[string]string{}, launcher: launcherLabels(instance, hostname)}
	for key, value := range instance.Labels {
		if isInherited[key] && !slices.Contains(statusLabels, key) {
			s.template[key] = value
		} else {
			s.own[key] = value
		}
	}
	return s
}

// labels returns what selectors see. A label of extra replaces all others.
func (s labelSources) labels(extra map[string]string) team.Labels {
	written := map[string]string{}
	for _, part := range []map[string]string{s.template, s.own, extra} {
		maps.Copy(written, part)
	}
	out := team.Labels{Pod: maps.Clone(s.launcher)}
	for key, value := range written {
		if replacement, ok := s.launcher[key]; !ok {
			out.Pod[key] = value
		} else if replacement != value {
			out.Instance = written
		}
	}
	return out
}

// followTemplate gives a running VM the labels that its VirtualMachine's template has by now.
func (v *VM) followTemplate(machine *VM) {
	started := v.Labels.Pod
	v.labelSources.template, v.labelSources.misplaced = machine.labelSources.template, machine.labelSources.misplaced
	if v.Labels = v.labelSources.labels(nil); !maps.Equal(started, v.Labels.Pod) {
		v.Labels.Started = started
	}
}

// MisplacedLabels returns the keys that only a VirtualMachine's own metadata has, and the VM's labels if they counted.
func (v *VM) MisplacedLabels() (keys []string, with team.Labels) {
	if len(v.labelSources.misplaced) == 0 {
		return nil, v.Labels
	}
	return slices.Sorted(maps.Keys(v.labelSources.misplaced)), v.labelSources.labels(v.labelSources.misplaced)
}

// TeamSelectors returns the SecurityGroups and Services of a namespace whose selector tells two sets of labels apart.
func (s Snapshot) TeamSelectors(namespace string, a, b team.Labels) (out []*Object) {
	for _, k := range []team.Kind{team.KindSecurityGroup, team.KindService} {
		out = append(out, s.where(TeamKinds[k], namespace, func(o *Object) bool {
			selector := o.Spec.VMSelector()
			return selector.Selects(a) != selector.Selects(b)
		}, nil)...)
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
