package agent

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestManualNamesAllMetricsAndTasks(t *testing.T) {
	manual, err := os.ReadFile("../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	n := newNode(Config{}, nil)
	descs := make(chan *prometheus.Desc)
	go func() {
		n.registry.Describe(descs)
		close(descs)
	}()
	var names []string
	ours := regexp.MustCompile(`kvnet_\w+`)
	for desc := range descs {
		names = append(names, ours.FindAllString(desc.String(), 1)...)
	}
	for _, task := range n.table.Info().Tasks {
		names = append(names, task.Name)
	}
	for _, name := range names {
		if !strings.Contains(string(manual), "`"+name+"`") {
			t.Errorf("docs/reference/metrics.md lacks %s", name)
		}
	}
}

func TestManualNamesAllReportKeys(t *testing.T) {
	manual, err := os.ReadFile("../docs/develop/hosts.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range newNode(Config{}, nil).table.Info().Keys {
		if !strings.Contains(string(manual), "`"+key+"`") {
			t.Errorf("docs/develop/hosts.md lacks %s", key)
		}
	}
}

func TestEachTaskKeyAndFileHasOneOwner(t *testing.T) {
	info := newNode(Config{}, nil).table.Info()
	names := slices.Concat(info.Keys, info.Files)
	for _, task := range info.Tasks {
		names = append(names, task.Name)
	}
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			t.Errorf("two duties declare %s", name)
		}
	}
}
