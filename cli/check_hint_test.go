package cli

import (
	"strings"
	"testing"

	"kvnet/northbound/api"
)

func TestCheckSendsNobodyToANodeWithAnAgent(t *testing.T) {
	for without := range 2 {
		if text := findingsText(api.Checkup{NodesWithoutAgent: without}); strings.Contains(text, "on that node") != (without > 0) {
			t.Errorf("with %d nodes without an agent:\n%s", without, text)
		}
	}
}

func TestCheckPrintsTheStepOfEncryptionUnlessItIsOff(t *testing.T) {
	const summary = "Problems: 0. Warnings: 0. Skipped: 0.\n"
	for step, want := range map[string]string{"": summary, "require": summary + "Tunnel encryption is at the step require.\n"} {
		if got := findingsText(api.Checkup{EncryptionStep: step}); got != want {
			t.Errorf("it prints %q, want %q", got, want)
		}
	}
}
