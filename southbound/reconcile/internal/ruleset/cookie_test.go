package ruleset

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"kvnet/southbound/flow"
)

func TestCookiesOfRecordedRulesStayTheSame(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/cookies.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := regexp.MustCompile(`(?m)^cookie=(0x[0-9a-f]+), .*actions=.*$`).FindAllStringSubmatch(string(text), -1)
	if len(lines) < 50 {
		t.Fatalf("the file has %d rules", len(lines))
	}
	for _, line := range lines {
		rule, err := flow.ParseRule(line[0])
		if err != nil {
			t.Error(err)
			continue
		}
		if cookie := fmt.Sprintf("%#x", only(t, targetOf(nil, block("a", rule))).Cookie); cookie != line[1] {
			t.Errorf("%s\n\thas the cookie %s, the file says %s", rule, cookie, line[1])
		}
	}
}
