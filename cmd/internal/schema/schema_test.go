package schema

import (
	"strings"
	"testing"

	"kvnet/cli"
)

func TestEveryKindThatAServerDescribesIsExplained(t *testing.T) {
	for _, k := range cli.Kinds {
		text, err := explain(k.Plural, true)
		if explained := err == nil && strings.Contains(text, " <string>"); explained != (k.Singular != "address") {
			t.Errorf("%s: %v\n%s", k.Plural, err, text)
		}
	}
}
