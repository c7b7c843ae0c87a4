package source

import (
	"slices"

	"kvnet/model"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// Ignores reports whether the object's owner has dealt with a check.
func (o *Object) Ignores(check *lint.Check) bool { return slices.Contains(o.Ignored, check) }

// check completes the Warnings of an object that has been parsed.
func (o *Object) check(annotations map[string]string, raw []byte) {
	ignored := annotations[warning.IgnoreAnnotation]
	var known []string
	var found warning.List
	switch {
	case o.VM != nil:
		found = o.VM.warnings
		ignored += "," + o.VM.ignoredChecks
	case o.Kind == Nodes:
		found = slices.Concat(unreadJSON[GatewayConfig](GatewayAnnotation, annotations[GatewayAnnotation]),
			unreadJSON[[]physnetConfig](PhysnetAnnotation, annotations[PhysnetAnnotation]),
			unreadJSON[tunnelConfig](tunnelAnnotation, annotations[tunnelAnnotation]))
	case o.Kind == NetworkDefinitions && o.Wanted != nil:
		found = append(o.Plugin.mismatches(o.Wanted.Apply(nil).(*model.Network)), unreadOfNetwork(o.Name, annotations[NetworkAnnotation])...)
	case o.Kind == TeamKinds[team.KindService] && (o.Service == nil || o.Service.classless != nil):
		known = team.ServiceAnnotations
	}
	if o.Kind.Reports && o.Service == nil {
		found = append(found, o.checkBlankValues(raw, annotations[lastAppliedAnnotation])...)
	}
	if o.Wanted != nil && o.Kind != SecurityGroupRules {
		found = append(warning.From(lint.Alone(o.Wanted.Apply(nil))), found...)
	}
	var mistakes warning.List
	o.Ignored, mistakes = warning.ParseIgnored(ignored)
	o.Warnings = slices.Concat(o.Warnings, found, mistakes, unknownAnnotations(annotations, known)).Without(o.Ignored...)
	if len(o.Warnings) > MaxReasons {
		o.Warnings = append(o.Warnings[:MaxReasons:MaxReasons], warning.New(o.Warnings[MaxReasons].Check, "and more"))
	}
}
