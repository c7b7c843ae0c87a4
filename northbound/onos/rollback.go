package onos

import (
	"context"
	"strings"

	"kvnet/northbound/client"
)

// A newly started ONOS deletes the rules that it does not know, unless this property is true.
const (
	flowRuleManager = "org.onosproject.net.flow.impl.FlowRuleManager"
	keepRules       = "allowExtraneousRules"
)

// KeepRulesCommand is the command of ONOS's shell that a rollback depends on.
const KeepRulesCommand = "cfg set " + flowRuleManager + " " + keepRules + " true"

// RollbackWarning says why a rollback to this ONOS may stop all traffic. It is empty if ONOS keeps restored rules.
func RollbackWarning(ctx context.Context, c client.Client) string {
	const result = "after a rollback, ONOS deletes the restored rules and all traffic stops"
	var components map[string]map[string]string
	err := c.Get(ctx, "/onos/v1/configuration/"+flowRuleManager, &components)
	switch {
	case err != nil:
		return "ONOS's " + keepRules + " cannot be read (" + err.Error() + "). If it is off, then " + result
	case !strings.EqualFold(components[flowRuleManager][keepRules], "true"):
		return "ONOS's " + keepRules + " is off: " + result
	}
	return ""
}
