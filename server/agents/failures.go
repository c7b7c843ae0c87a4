package agents

import (
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode"

	"kvnet/agentapi"
)

const (
	failureLifetime  = 3 * agentapi.FailureInterval
	maxFailureLength = 500
)

// failures holds the recent reasons of agents for not opening OVSDB, by node.
type failures struct {
	mu     sync.Mutex
	byNode map[string]failure
}

type failure struct {
	text     string
	received time.Time
}

func (f failure) expired() bool { return time.Since(f.received) > failureLifetime }

func (f *failures) put(node, text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byNode == nil {
		f.byNode = map[string]failure{}
	}
	if _, known := f.byNode[node]; !known {
		maps.DeleteFunc(f.byNode, func(_ string, old failure) bool { return old.expired() })
	}
	f.byNode[node] = failure{text, time.Now()}
}

// of returns "" if the node's agent has sent no failure recently.
func (f *failures) of(node string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if last := f.byNode[node]; !last.expired() {
		return last.text
	}
	return ""
}

func (s *Service) serveFailure(w http.ResponseWriter, r *http.Request) {
	id, refusal := s.verifyReporter(r)
	if refusal != nil {
		refusal.write(w)
		return
	}
	text, err := io.ReadAll(io.LimitReader(r.Body, maxFailureLength))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.failures.put(id.Node, strings.Map(func(c rune) rune {
		if !unicode.IsPrint(c) {
			return ' '
		}
		return c
	}, string(text)))
}
