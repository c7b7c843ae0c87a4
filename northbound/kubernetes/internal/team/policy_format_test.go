package team

import (
	"testing"

	"kvnet/model"
)

// Stores have this text. Never edit it.
const storedSelectors = `[{"namespaceSelector":{"matchLabels":{"tier":"free"},"matchExpressions":[{"key":"mail","operator":"NotIn","values":["yes"]}]},"vmSelector":{}}]`

func TestStoredSelectorsKeepTheirMeaningAndText(t *testing.T) {
	s, err := SelectionsOf(&model.FirewallPolicy{Selectors: storedSelectors})
	if err != nil || len(s) != 1 || s.Encode() != storedSelectors {
		t.Fatalf("they are read as %s: %v", s.Encode(), err)
	}
	for mail, want := range map[string]bool{"no": true, "yes": false} {
		if got := s[0].NamespaceSelector.Matches(map[string]string{"tier": "free", "mail": mail}); got != want {
			t.Errorf("mail: %s is selected: %t", mail, got)
		}
	}
}
