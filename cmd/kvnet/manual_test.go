package main

import (
	"testing"

	"github.com/spf13/pflag"

	"kvnet/internal/doctest"
)

//go:generate go test -run TestManualListsAll -update

func TestManualListsAllServerFlags(t *testing.T) {
	checkFlagTable(t, "../../docs/server.md", serverCommand().Flags())
}

func TestManualListsAllAgentFlags(t *testing.T) {
	checkFlagTable(t, "../../docs/agent.md", agentCommand().Flags())
}

func checkFlagTable(t *testing.T, page string, flags *pflag.FlagSet) {
	t.Helper()
	var rows [][]string
	flags.VisitAll(func(f *pflag.Flag) {
		value := "`" + f.DefValue + "`"
		switch {
		case f.Name == "name": // The default depends on the machine.
			value = "the hostname"
		case f.DefValue == "" || f.DefValue == "[]":
			value = ""
		}
		rows = append(rows, []string{"`--" + f.Name + "`", value, f.Usage})
	})
	doctest.Table(t, page, "flags", []string{"Flag", "Default", "Meaning"}, rows)
}
