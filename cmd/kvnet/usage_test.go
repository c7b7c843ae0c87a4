package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
)

func TestMistakesInACallAreNamed(t *testing.T) {
	for _, c := range []struct {
		call string
		want []string
	}{
		{"", []string{"needs a subcommand", "server", "cluster", "adopt"}},
		{"servr", []string{`no subcommand "servr"`, "server"}},
		{"cluster", []string{"kvnet cluster needs a subcommand", "members", "restore"}},
		{"cluster membrs", []string{`kvnet cluster has no subcommand "membrs"`, "did you mean members?"}},
		{"gateway drain", []string{"NODE"}},
		{"completion", []string{"needs a subcommand", "bash"}},
		{"cluster members --colour", []string{"unknown flag: --colour"}},
		{"cluster members --url nonsense", []string{"--url", `"nonsense"`, "http://"}},
		{"cluster members all", []string{`"all" is one argument too many`}},
		{"cluster remove", []string{"kvnet cluster remove needs NAME"}},
		{"cluster backup", []string{"kvnet cluster backup needs FILE"}},
		{"cluster restore --data-dir d", []string{"kvnet cluster restore needs FILE"}},
		{"cluster restore f", []string{"--data-dir is required"}},
		{"cluster recover --force-new", []string{"--data-dir is required"}},
		{"server --bootstrap-expect three", []string{`--bootstrap-expect: "three" is not a whole number`}},
		{"server --snat-zone-base 65536", []string{`--snat-zone-base: "65536" is not a whole number from 0 to 65535`}},
		{"agent", []string{"--server is required"}},
		{"agent --server https://a", []string{"--server", "HOST:PORT"}},
		{"agent --server a", []string{"--join-token-file and --service-account-token-file"}},
		{"agent --server a --join-token-file t --state-dir here", []string{"--state-dir", "absolute"}},
		{"agent --conntrack-zone-limit 200%", []string{"--conntrack-zone-limit", "200%"}},
		{"agent --server a --join-token-file t --capture --capture-port 0", []string{"--capture-port", "from 1 to 65535"}},
		{"agent --server a --join-token-file t --connection-log-max-size 5", []string{"no effect without --connection-log-file"}},
		{"agent --server a --join-token-file t --connection-log-max-backups 0", []string{"0 is less than 1"}},
		{"agent --server a --join-token-file t --connection-log-file x.log", []string{"not the absolute path of a file"}},
		{"agent --server a --join-token-file t --connection-log-file /etc", []string{"not a regular file"}},
		{"agent --server a --join-token-file t --capture-port 9000", []string{"--capture-port has no effect without --capture"}},
		{"capture", []string{"needs VM"}},
		{"capture vm1", []string{"needs -w FILE"}},
		{"capture vm1 -w - --duration 11m", []string{"--duration", "11m", "from 1s to 10m"}},
		{"capture vm1 -w - --size 101", []string{"--size: 101 is not from 1 to 100"}},
		{"capture vm1 -w - --count 0", []string{"--count: 0 is not from 1"}},
		{"capture vm1 -w - --snaplen 13", []string{"--snaplen: 13 is not from 14"}},
		{"capture vm1 -w - --tcp 0", []string{"--tcp: 0 is not from 1 to 65535"}},
		{"capture vm1 -w - --udp 53 --icmp", []string{"cannot be used together"}},
		{"agent token", []string{"needs NODE"}},
		{"agent token w1 --gossip-key-file k --ttl 0s", []string{"--ttl"}},
		{"adopt --cookie zz", []string{"--cookie", `"zz" is not a 64-bit number`}},
		{"adopt --cookie 1/zz", []string{"--cookie", `mask "zz" is not a 64-bit number`}},
		{"adopt --cookie 1 --switch s1", []string{"--switch", "s1"}},
		{"adopt --cookie 1 --url nonsense", []string{"--url", `"nonsense"`}},
	} {
		t.Run(c.call, func(t *testing.T) {
			out, err := kvnet(t, strings.Fields(c.call)...)
			if usage.ExitCode(err) != 2 {
				t.Fatalf("exit code %d: %v\n%s", usage.ExitCode(err), err, out)
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q does not say %q", err, want)
				}
			}
			if strings.Contains(err.Error(), "strconv") {
				t.Errorf("%q is not for users", err)
			}
		})
	}
	for _, call := range []string{"--help", "cluster --help", "cluster members --help", "--version"} {
		if out, err := kvnet(t, strings.Fields(call)...); err != nil || out == "" {
			t.Errorf("%s: %v\n%s", call, err, out)
		}
	}
}

func TestAnUnknownSubcommandIsNamedAtEveryLevel(t *testing.T) {
	run := func(call string) (string, error) {
		var out strings.Builder
		cmd := root()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		err := runCommand(t.Context(), cmd, strings.Fields(call))
		return out.String(), err
	}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), "kvnet")
		for _, form := range []string{"%s --help", "help %s", "%s -h"} {
			if out, err := run(fmt.Sprintf(form, path)); err != nil || !strings.Contains(out, "Usage:\n  "+cmd.CommandPath()) {
				t.Errorf(form+": %v\n%s", path, err, out)
			}
		}
		if !cmd.HasSubCommands() {
			return
		}
		missing := cmd.CommandPath() + ` has no subcommand "aply"`
		if !cmd.HasParent() {
			missing = `there is no subcommand "aply"`
		}
		for _, form := range []string{"%s aply", "%s aply -f x", "%s aply --help", "%s aply --version", "%s -h aply", "help %s aply",
			"%s -n red aply -f x", "%s --namespace=red -nred aply -f x"} {
			if strings.Contains(form, "red") && cmd.Annotations["group"] == "" {
				continue // it runs by itself, so the flag may be the mistake
			}
			out, err := run(fmt.Sprintf(form, path))
			if usage.ExitCode(err) != 2 || out != "" || !strings.Contains(err.Error(), missing) {
				t.Errorf(form+": %v\n%s", path, err, out)
			}
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root())
	for call, want := range map[string]string{"__complete app": "apply", "help --help": "Usage", "--version": version} {
		if out, err := run(call); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s", call, err, out)
		}
	}
}

func TestAMistakeGetsOneShortLine(t *testing.T) {
	for call, want := range map[string]string{
		"aply -f x":        `kvnet: there is no subcommand "aply"; did you mean apply?`,
		"-n red aply -f x": `kvnet: there is no subcommand "aply"; did you mean apply?`,
		"cluster zzz":      `kvnet: cluster has no subcommand "zzz"; there are: backup, `,
		"cluster remove":   "kvnet: cluster remove needs NAME",
		"-A get ports":     "kvnet: unknown shorthand flag: 'A'",
	} {
		err := runCommand(t.Context(), root(), strings.Fields(call))
		if usage.ExitCode(err) != 2 || !strings.HasPrefix(usage.ErrorLine("kvnet", err), want) {
			t.Errorf("%s: got %v, want %s", call, err, want)
		}
	}
}

func TestARepeatedFlagThatLosesAValueIsNamed(t *testing.T) {
	for call, flag := range map[string]string{
		"capture vm1 -w - --tcp 80 --tcp 443":           "--tcp",
		"trace --from a --to b --udp=53 --udp 67":       "--udp",
		"trace --from a --to b --to c":                  "--to",
		"get ports -n red --namespace blue":             "--namespace",
		"cluster members --url http://a --url http://b": "--url",
		"server --bgp {} --bgp {asn:1}":                 "--bgp",
		"trace --tcp 80 --tcp 80 --live --live":         "",
		"agent --server a --server b":                   "",
		"apply -f a.yaml -f b.yaml":                     "",
		"get ports -n red -- -n blue":                   "",
	} {
		var got strings.Builder
		cmd := root()
		cmd.SetErr(&got)
		usage.WarnOfRepeatedFlags(cmd, strings.Fields(call))
		want := ""
		if flag != "" {
			want = "Warning: " + flag + " takes one value, so only the last is used\n"
		}
		if got.String() != want {
			t.Errorf("%s: got %q, want %q", call, &got, want)
		}
	}
}
