package compat

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	flagLine    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)`)
	commandLine = regexp.MustCompile(`(?m)^  ([\w-]+)`)
)

// commands returns the command at path with its flags and subcommands, as --help lists them.
func commands(t *testing.T, binary string, path ...string) surface {
	name := strings.Join(append([]string{"command kvnet"}, path...), " ")
	s := surface{name: true}
	if len(path) == 1 && (path[0] == "help" || path[0] == "completion") {
		return s // cobra's own
	}
	for section := range strings.SplitSeq(run(t, binary, append(slices.Clone(path), "--help")...), "\n\n") {
		switch title, body, _ := strings.Cut(section, "\n"); {
		case strings.HasSuffix(title, "Flags:"):
			for _, m := range flagLine.FindAllStringSubmatch(body, -1) {
				s.add(name, m[2])
				if m[1] != "" {
					s.add(name, m[2], m[1])
				}
			}
		case strings.HasSuffix(title, "Commands:"):
			for _, m := range commandLine.FindAllStringSubmatch(body, -1) {
				maps.Copy(s, commands(t, binary, append(slices.Clone(path), m[1])...))
			}
		}
	}
	return s
}
