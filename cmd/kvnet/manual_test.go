package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvnet/model"
)

var updateManual = flag.Bool("update", false, "write the generated pages")

func TestGeneratedFlags(t *testing.T) {
	page := "# Flags\n\n" +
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
	checkGeneratedPage(t, "flags.md", page)
}

func TestGeneratedObjectLimits(t *testing.T) {
	page := "# Limits of objects\n\nThe fields have their names in [REST and files](rest-fields.md). [Sizes](limits.md#sizes) explains the units.\n\n" +
		"| Object | Field | Limit | Unit |\n|---|---|---|---|\n" +
		fmt.Sprintf("| any | each text | %d | bytes |\n| any | each list | %d | bytes of text |\n", model.MaxText, model.MaxListText)
	for _, kind := range model.WantedKinds {
		for _, size := range limitsOf(kind) {
			page += fmt.Sprintf("| %s | `%s` | %d | %s |\n", kind, size.Field, size.Limit, size.Unit)
		}
	}
	checkGeneratedPage(t, "object-limits.md", page)
}

// limitsOf returns the limits of a kind, without those that all texts and lists have.
func limitsOf(kind model.Kind) []model.Size {
	object := model.New(kind)
	if policy, ok := object.(*model.FirewallPolicy); ok {
		policy.Rules = []model.FirewallRule{{Direction: "egress"}} // Sizes leaves out empty texts
	}
	sizes := slices.DeleteFunc(model.Sizes(object), func(size model.Size) bool { return size.Unit == "bytes" && size.Limit == model.MaxText })
	if kind == model.KindNetwork { // Validate checks this one, so Sizes lacks it
		sizes = append(sizes, model.Size{Field: "dhcpOptions.bootFile", Unit: "bytes", Limit: model.MaxBootFile})
	}
	return sizes
}

// checkGeneratedPage compares a page of the reference with what it should contain.
func checkGeneratedPage(t *testing.T, name, text string) {
	t.Helper()
	file := "../../docs/reference/" + name
	page := "<!-- Written by `make generate`. Do not edit. -->\n\n" + text
	if *updateManual {
		if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != page {
		t.Errorf("%s is stale: run make generate (%v)", file, err)
	}
}

func TestTheDefaultsOfTheManualAreStored(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/files.md")
	if err != nil {
		t.Fatal(err)
	}
	firstBlock := func(language string) string {
		return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(string(page))[1]
	}
	u := newUser(t)
	u.expect(0, firstBlock("yaml"), "apply -f -", "created")
	for _, shown := range strings.Split(firstBlock("console"), "$ kvnet ")[1:] {
		command, output, _ := strings.Cut(shown, "\n")
		u.expect(0, "", command, "^"+strings.ReplaceAll(regexp.QuoteMeta(output), "…", ".*")+"$")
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
