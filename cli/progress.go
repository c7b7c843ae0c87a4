package cli

import (
	"fmt"
	"io"
	"time"
)

// progressDelay keeps a short command from showing progress.
const progressDelay = time.Second

// progress keeps a count on the last line of a terminal.
type progress struct {
	terminal io.Writer // nil: there is none
	verb     string
	from     time.Time
	shown    bool
}

func (s Session) startProgress(verb string) *progress {
	return &progress{terminal: s.Terminal, verb: verb, from: time.Now().Add(progressDelay)}
}

func (p *progress) show(done, total int) {
	if p.terminal != nil && time.Now().After(p.from) {
		fmt.Fprintf(p.terminal, "\r%s %d of %d objects", p.verb, done, total)
		p.shown = true
	}
}

// clear makes room for other output.
func (p *progress) clear() {
	if p.shown {
		fmt.Fprint(p.terminal, "\r\x1b[K")
		p.shown = false
	}
}
