package cli

import (
	"context"
	"fmt"

	"kvnet/northbound/api"
)

// Trace prints the way of a packet and of its answer.
func (s Session) Trace(ctx context.Context, q api.TraceQuery) error {
	q.From, q.To = s.qualifiedEnd(q.From), s.qualifiedDestination(q.To)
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
	switch {
	case t.Works && q.Live:
		p.line("Result: it works.")
	case t.Works && len(t.Unreachable) > 0:
		p.line("Result: the desired rules let it pass, but %s.", unreachable(t.Unreachable))
	case t.Works && t.Plain:
		p.line("Result: the desired rules let it pass.")
	case t.Works:
		p.line("Result: the desired rules let it pass. Use --live to test with a real packet.")
	case t.Request.Arrives && (t.Answer == nil || t.Answer.Arrives):
		p.line("Result: the rules above let it pass, but the live test did not confirm it.")
	case len(t.Unreachable) > 0:
		p.line("Result: it does not work, and %s.", unreachable(t.Unreachable))
	default:
		p.line("Result: it does not work.")
	}
	return s.print(p.String())
}

// qualifiedDestination puts the namespace behind a kind, as in floating-ip:blue/shop.
func (s Session) qualifiedDestination(destination string) string {
	if kind, name := api.CutKind(destination); kind != "" {
		return string(kind) + ":" + s.qualifiedEnd(name)
	}
	return s.qualifiedEnd(destination)
}

func unreachable(nodes []string) string {
	if len(nodes) == 1 {
		return "node " + nodes[0] + " on the path is unreachable"
	}
	return "these nodes on the path are unreachable: " + firstNames(nodes)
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
