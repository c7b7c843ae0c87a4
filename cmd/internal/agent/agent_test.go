package agent

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestManualNamesAllMetricsAndTasks(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/agent.md")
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
			t.Errorf("docs/reference/agent.md lacks %s", name)
		}
	}
}
