package main

import (
	"testing"

	"github.com/spf13/pflag"

	"kvnet/internal/doctest"
)

//go:generate go test -run TestManualListsAllServerFlags -update

func TestManualListsAllServerFlags(t *testing.T) {
	var rows [][]string
	serverCommand().Flags().VisitAll(func(f *pflag.Flag) {
		value := "`" + f.DefValue + "`"
		switch {
		case f.Name == "name": // The default depends on the machine.
			value = "the hostname"
		case f.DefValue == "" || f.DefValue == "[]":
			value = ""
		}
		rows = append(rows, []string{"`--" + f.Name + "`", value, f.Usage})
	})
	doctest.Table(t, "../../docs/server.md", "flags", []string{"Flag", "Default", "Meaning"}, rows)
}
