package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
	"kvnet/northbound/diagnosis/machine"
)

// Check prints what is wrong and what to do. It fails if there is a problem.
func (s Session) Check(ctx context.Context, probe, hosts bool) error {
	c, err := s.checkup(ctx, probe, hosts)
	if err != nil {
		return fmt.Errorf("check: %w", err)
	}
	if s.Format.structured() {
		err = s.printValue(c)
	} else {
		err = s.print(findingsText(c))
	}
	if err == nil && slices.ContainsFunc(c.Findings, func(f api.Finding) bool { return f.Severity == api.SeverityProblem }) {
		err = errors.New("the check has found problems")
	}
	return err
}

// checkup asks the server, and looks at this machine, which may be a gateway.
func (s Session) checkup(ctx context.Context, probe, hosts bool) (api.Checkup, error) {
	asked := time.Now()
	c, err := s.Client.Check(ctx, probe, hosts)
	if client.Refused(err, http.StatusForbidden) { // the findings say what a viewer misses
		c, err = s.Client.Check(ctx, false, hosts)
	}
	if err != nil {
		return c, err
	}
	const here = "this machine"
	c.Findings = append(c.Findings, machine.Clock("the leader", here, c.Time, asked, time.Now())...)
	c.Findings = append(c.Findings, machine.Conntrack(here, os.DirFS("/proc"))...)
	c.Sort()
	return c, nil
}

func findingsText(c api.Checkup) string {
	var p page
	count := map[string]int{}
	for _, f := range c.Findings {
		count[f.Severity]++
		p.line("%s [%s] %s: %s", strings.ToUpper(f.Severity), f.Check, f.Subject, f.Found)
		if f.Affects != "" {
			p.line("  Affects: %s", f.Affects)
		}
		if f.Action != "" {
			p.line("  kvnet's action: %s", f.Action)
		}
		p.line("  What to do: %s", f.Cure)
		p.line("")
	}
	p.line("Problems: %d. Warnings: %d. Skipped: %d.", count[api.SeverityProblem], count[api.SeverityWarning], count[api.SeveritySkipped])
	if c.EncryptionStep != "" {
		p.line("Tunnel encryption is at the step %s.", c.EncryptionStep)
	}
	if c.NodesWithoutAgent > 0 {
		p.line("To check the conntrack table of a node without an agent, run kvnet check on that node.")
	}
	return p.String()
}
