package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// Trace prints the way of a packet and of its answer.
func (s Session) Trace(ctx context.Context, q api.TraceQuery) error {
	q.From, q.To = s.qualifiedEnd(q.From), s.qualifiedEnd(q.To)
	t, err := s.Client.Trace(ctx, q)
	if err != nil {
		return fmt.Errorf("trace: %w", err)
	}
	if s.Format.structured() {
		return s.printValue(t)
	}
	var p page
	p.way("Packet", t.Request, s.Format == Wide)
	if t.Answer != nil {
		p.line("")
		p.way("Reply", *t.Answer, s.Format == Wide)
	}
	p.sentences("Notes", t.Notes)
	p.sentences("Live", t.Live)
	p.line("")
	var down []string
	if t.Works && !q.Live {
		down = s.disconnectedOn(ctx, t)
	}
	switch {
	case t.Works && q.Live:
		p.line("Result: it works.")
	case len(down) == 1:
		p.line("Result: the desired rules let it pass, but switch %s on the path is not connected.", down[0])
	case len(down) > 1:
		p.line("Result: the desired rules let it pass, but these switches on the path are not connected: %s.", firstNames(down))
	case t.Works && t.Plain:
		p.line("Result: the desired rules let it pass.")
	case t.Works:
		p.line("Result: the desired rules let it pass. Use --live to test with a real packet.")
	case t.Request.Arrives && (t.Answer == nil || t.Answer.Arrives):
		p.line("Result: the rules above let it pass, but the live test did not confirm it.")
	default:
		p.line("Result: it does not work.")
	}
	return s.print(p.String())
}

// disconnectedOn names the switches on the paths of a trace that are not connected.
func (s Session) disconnectedOn(ctx context.Context, t api.Trace) (down []string) {
	all, err := client.Switches.List(ctx, s.Client)
	if err != nil {
		s.notef("Warning: cannot tell whether the switches on the path are connected: %v\n", err)
		return nil
	}
	connected := map[string]bool{}
	for _, sw := range all {
		connected[switchName(sw)] = sw.Connected
	}
	for _, step := range slices.Concat(t.Request.Steps, cmp.Or(t.Answer, &api.Way{}).Steps) {
		if name := step.Node + "/" + step.Bridge; step.Table != nil && !connected[name] {
			down = append(down, name)
		}
	}
	return dedup.List(down)
}

func (p *page) way(title string, w api.Way, wide bool) {
	p.line("%s from %s: %s", title, w.Sender, w.Packet)
	var lines [][]string
	for _, step := range w.Steps {
		switch bridge := step.Node + "/" + step.Bridge; {
		case step.Minor && !wide:
		case step.Table == nil:
			lines = append(lines, []string{"", "", "", step.Does})
		default:
			lines = append(lines, []string{bridge, "table " + text(step.Table), step.Owner, step.Does})
			if wide && step.Rule != "" {
				lines = append(lines, []string{"", "", "", "  " + step.Rule})
			}
		}
	}
	p.WriteString((&table{indent: "  "}).format(lines))
	p.line("  => %s", w.End)
}
