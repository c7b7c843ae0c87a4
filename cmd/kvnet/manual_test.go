package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var updateManual = flag.Bool("update", false, "write the generated page")

func TestGeneratedFlags(t *testing.T) {
	const file = "../../docs/reference/flags.md"
	page := "<!-- Written by `make generate`. Do not edit. -->\n\n# Flags\n\n" +
		"Each flag can also be [a variable or a key in a file](server.md#settings). For the [client commands](commands.md), see their `--help`.\n"
	escape := strings.NewReplacer("|", `\|`, "*", `\*`, "<", `\<`, "\n", " ")
	for _, cmd := range []*cobra.Command{serverCommand(), agentCommand()} {
		page += "\n## kvnet " + cmd.Name() + "\n\n| Flag | Default | Meaning |\n|---|---|---|\n"
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			value := "`" + f.DefValue + "`"
			switch {
			case f.Hidden:
				return
			case f.Name == "name":
				value = "the hostname"
			case f.DefValue == "" || f.DefValue == "[]":
				value = ""
			}
			_, meaning := pflag.UnquoteUsage(f)
			page += fmt.Sprintf("| `--%s` | %s | %s |\n", f.Name, value, escape.Replace(meaning))
		})
	}
	if *updateManual {
		if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != page {
		t.Errorf("%s is stale: run make generate (%v)", file, err)
	}
}

// Examples may refer to the objects of the first one in docs/reference/files.md.
func TestTheManifestsOfTheManualAreAccepted(t *testing.T) {
	manifest := regexp.MustCompile("(?s)```yaml\n((?:nodes|networks|security-groups|firewall-policies|routers|ports|loadbalancers|floating-ips):.*?)```")
	examples := func(pattern string) (out []string) {
		pages, err := filepath.Glob("../../docs/" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range manifest.FindAllStringSubmatch(string(text), -1) {
				out = append(out, m[1])
			}
		}
		if len(out) == 0 {
			t.Fatalf("docs/%s has no manifest", pattern)
		}
		return out
	}
	u := newUser(t)
	u.expect(0, examples("reference/files.md")[0], "apply -f -", "created")
	for _, example := range examples("*/*.md") {
		if out, code := u.run(example, "apply", "--dry-run", "-f", "-"); code != 0 {
			t.Errorf("%s\n%s", example, out)
		}
	}
}
