package agent

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"kvnet/internal/testenv"

	"github.com/google/renameio/v2"
	"github.com/prometheus/client_golang/prometheus"
)

func TestManualNamesAllMetricsAndTasks(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/agent.md")
	if err != nil {
		t.Fatal(err)
	}
	descs := make(chan *prometheus.Desc)
	go func() {
		newMetrics().registry.Describe(descs)
		close(descs)
	}()
	var names []string
	ours := regexp.MustCompile(`kvnet_\w+`)
	for desc := range descs {
		names = append(names, ours.FindAllString(desc.String(), 1)...)
	}
	for t := range goals {
		names = append(names, string(t))
	}
	for _, name := range names {
		if !strings.Contains(string(manual), "`"+name+"`") {
			t.Errorf("docs/reference/agent.md lacks %s", name)
		}
	}
}

func TestOnlyTheServersPlaintextPortIsClosed(t *testing.T) {
	for target, want := range map[string]bool{
		"ptcp:6650": true, "ptcp:6650:192.0.2.1": true, "ptcp:6650:[::1]": true,
		"ptcp:6640:127.0.0.1": false, "ptcp:": false, "ptcp:66500": false, "pssl:6650": false, "tcp:6650": false,
	} {
		if isPlaintextListener(target, 6650) != want {
			t.Errorf("%s: want %t", target, want)
		}
	}
}

func TestKeyIsReadableOnlyByTheUserOfOpenVSwitch(t *testing.T) {
	testenv.NeedRoot(t) // to give a file away
	dir := stateDir(t.TempDir())
	for _, want := range []owner{self(), {uid: 1234, gid: 1235}} { // Open vSwitch starts after the agent
		if err := dir.write(keyPairFile, []byte("key"), want); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(dir.path(keyPairFile))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ownerOf(dir.path(keyPairFile)); err != nil || got != want || info.Mode().Perm() != 0o600 {
			t.Errorf("owner %v, mode %s, %v; want %v and mode 600", got, info.Mode(), err, want)
		}
	}
}

func TestWriteRemovesTheLeftoversOfAKilledAgent(t *testing.T) {
	dir := stateDir(t.TempDir())
	interrupted, err := renameio.NewPendingFile(dir.path(keyPairFile), renameio.WithTempDir(string(dir)))
	if err != nil {
		t.Fatal(err)
	}
	defer interrupted.Close()
	other := "." + keyPairFile + ".swp"
	if err := errors.Join(os.WriteFile(dir.path(other), nil, 0o600), dir.write(keyPairFile, []byte("key"), self())); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(string(dir)); err != nil || len(left) != 2 || left[0].Name() != other {
		t.Errorf("left: %v, %v; want %s and %s", left, err, other, keyPairFile)
	}
}
