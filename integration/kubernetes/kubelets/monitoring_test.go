package kubelets

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// monitoring is what the chart gives to the Prometheus Operator and to Grafana.
type monitoring struct {
	podMonitor struct {
		Selector            struct{ MatchLabels map[string]string }
		PodMetricsEndpoints []struct {
			Port        string
			Path        string
			Relabelings json.RawMessage
		}
	}
	ruleFile  json.RawMessage
	rules     struct{ Groups []struct{ Rules []alert } }
	dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
}

type alert struct{ Alert, Expr string }

func renderMonitoring(t *testing.T, s testcluster.Shell) (m monitoring) {
	t.Helper()
	rendered := s.Run(t, "helm template kvnet deploy/chart -n kvnet -s templates/monitoring.yaml "+
		"--set metrics.podMonitor.enabled=true,metrics.alerts.enabled=true,metrics.dashboard.enabled=true,metrics.traffic=true")
	for document := range strings.SplitSeq(rendered, "\n---\n") {
		var o struct {
			Kind string
			Spec json.RawMessage
			Data map[string]string
		}
		err := yaml.Unmarshal([]byte(document), &o)
		switch o.Kind {
		case "PodMonitor":
			err = json.Unmarshal(o.Spec, &m.podMonitor)
		case "PrometheusRule":
			m.ruleFile, err = o.Spec, json.Unmarshal(o.Spec, &m.rules)
		case "ConfigMap":
			err = json.Unmarshal([]byte(o.Data["kvnet.json"]), &m.dashboard)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(m.podMonitor.PodMetricsEndpoints) != 2 || len(m.rules.Groups) != 1 || len(m.dashboard.Panels) == 0 {
		t.Fatalf("incomplete monitoring objects:\n%s", rendered)
	}
	return m
}

var snakeCase = strings.NewReplacer("sourceLabels", "source_labels", "targetLabel", "target_label")

// prometheusConfig translates the PodMonitor as the Prometheus Operator does. Debian's Prometheus
// has no Kubernetes discovery, so kubectl lists the targets.
func (m monitoring) prometheusConfig(t *testing.T, c *testcluster.Cluster) string {
	t.Helper()
	endpoint := m.podMonitor.PodMetricsEndpoints[0]
	var labels []string
	for name, value := range m.podMonitor.Selector.MatchLabels {
		labels = append(labels, name+"="+value)
	}
	targets := c.Run(t, fmt.Sprintf(`kubectl -n kvnet get pods -l %s -o go-template='{{range $pod := .items}}{{range (index .spec.containers 0).ports}}
		{{- if eq .name %q}}{targets: ["{{$pod.status.podIP}}:{{.containerPort}}"], labels: {__meta_kubernetes_pod_node_name: {{$pod.spec.nodeName}},
		{{- ""}} __meta_kubernetes_pod_label_app_kubernetes_io_name: {{index $pod.metadata.labels "app.kubernetes.io/name"}} } },{{end}}{{end}}{{end}}'`,
		strings.Join(labels, ","), endpoint.Port))
	config := "global: {scrape_interval: 2s, evaluation_interval: 2s}\nrule_files: [rules.yaml]\nscrape_configs:\n"
	for i, e := range m.podMonitor.PodMetricsEndpoints {
		config += fmt.Sprintf("- {job_name: podMonitor/kvnet/kvnet/%d, metrics_path: %s, static_configs: [%s], relabel_configs: %s}\n",
			i, cmp.Or(e.Path, "/metrics"), targets, snakeCase.Replace(string(e.Relabelings)))
	}
	return config
}

func writeFile(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

var metricName = regexp.MustCompile(`kvnet_\w+`)

func testMonitoring(t *testing.T, c *testcluster.Cluster) {
	m, dir := renderMonitoring(t, c.Shell), t.TempDir()
	writeFile(t, dir, "rules.yaml", string(m.ruleFile))
	writeFile(t, dir, "prometheus.yml", m.prometheusConfig(t, c))
	pid := c.Run(t, "cd "+dir+`
		promtool check config prometheus.yml >&2
		prometheus --config.file prometheus.yml --storage.tsdb.path data --web.listen-address 127.0.0.1:9090 >log 2>&1 </dev/null &
		echo $!`)
	t.Cleanup(func() { c.Run(t, fmt.Sprintf("kill -9 %[1]s; timeout 60 tail --pid %[1]s -s .1 -f /dev/null", pid)) })

	returnsData := func(query string) {
		t.Helper()
		testcluster.Eventually(t, query, func() error {
			out, err := c.Feed(query, "curl -sS --fail-with-body http://127.0.0.1:9090/api/v1/query --data-urlencode query@-")
			if err != nil {
				return err
			}
			var response struct{ Data struct{ Result []sample } }
			if err := json.Unmarshal([]byte(out), &response); err != nil {
				return err
			}
			if !slices.ContainsFunc(response.Data.Result, sample.isNumber) {
				return fmt.Errorf("no data in %s", out)
			}
			return nil
		})
	}
	returnsData(`up{job="kvnet",instance="cp1"} == 1`)
	returnsData(fmt.Sprint(`sum(up{job="kvnet-agent"}) == `, len(c.Nodes)))
	// The histograms need observations after the first scrape.
	red.start(t, c)
	returnsData(`kvnet_traffic_packets_total{job="kvnet-traffic",kind="port"}`)
	returnsData(`kvnet_traffic_packets_total{kind="port",tenant="kvnet"}`) // the namespace of these VMs
	returnsData(`min(up{job="kvnet-traffic"}) == 1`)
	for _, panel := range m.dashboard.Panels {
		for _, target := range panel.Targets {
			returnsData(strings.ReplaceAll(target.Expr, "$__rate_interval", "10m"))
		}
	}
	for _, rule := range m.rules.Groups[0].Rules {
		for _, name := range metricName.FindAllString(rule.Expr, -1) {
			if name != "kvnet_bgp_session_up" { // this cluster has no peer; integration/bgp reads it
				returnsData(name)
			}
		}
	}
	returnsData(fmt.Sprint(`sum(kvnet_nodes{state="COMPLETE"}) == `, len(c.Nodes)))
}

// sample is an element of an instant vector. Value has a timestamp and a quoted number.
type sample struct{ Value [2]json.RawMessage }

func (s sample) isNumber() bool { return string(s.Value[1]) != `"NaN"` }

func TestAlertsFireOnlyForTheirFaults(t *testing.T) {
	tools, dir := testcluster.Tools(t), t.TempDir()
	m := renderMonitoring(t, tools)
	cases, err := os.ReadFile("testdata/alerts_test.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range m.rules.Groups[0].Rules {
		if !strings.Contains(string(cases), `alertname="`+rule.Alert+`"`) {
			t.Errorf("no case makes %s fire", rule.Alert)
		}
	}
	writeFile(t, dir, "rules.yaml", string(m.ruleFile))
	writeFile(t, dir, "alerts_test.yaml", string(cases))
	tools.Run(t, "cd "+dir+"; promtool check rules rules.yaml; promtool test rules alerts_test.yaml")
}
