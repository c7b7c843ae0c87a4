package kubelets

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

const manyTeams = 200

// largeProvider has three addresses for each team: SNAT, floating IP and Service.
const largeProvider = `{apiVersion: kvnet.io/v1alpha1, kind: ProviderNetwork, metadata: {name: outside},
  spec: {physicalNetwork: outside, cidr: 203.0.112.0/22, pool: {start: 203.0.112.2, end: 203.0.115.254}, gateway: 203.0.113.1, external: true, namespaceSelector: {}}}`

// allocated is what kvnet shows in the status of a team's object.
type allocated struct {
	Kind     string
	Metadata struct{ Namespace, Name string }
	Status   struct {
		SegmentID            int
		MAC, ExternalAddress string
		LoadBalancer         struct{ Ingress []struct{ IP string } }
	}
}

// values returns the object's allocations, or nil if one is missing.
func (o allocated) values() []string {
	switch s := o.Status; {
	case o.Kind == "Network" && s.SegmentID != 0:
		return []string{fmt.Sprint("segment ", s.SegmentID)}
	case o.Kind == "Router" && s.MAC != "" && s.ExternalAddress != "":
		return []string{s.MAC, s.ExternalAddress}
	case o.Kind == "FloatingIP" && s.ExternalAddress != "":
		return []string{s.ExternalAddress}
	case o.Kind == "Service" && len(s.LoadBalancer.Ingress) > 0:
		return []string{s.LoadBalancer.Ingress[0].IP}
	}
	return nil
}

// allocations returns the owner of each allocated value, and the number of objects that have theirs.
func allocations(t *testing.T, c *testcluster.Cluster) (owners map[string]string, complete int) {
	t.Helper()
	var list struct{ Items []allocated }
	c.JSON(t, "kubectl get knet,krouter,kfip,service -A -o json", &list)
	owners = map[string]string{}
	for _, o := range list.Items {
		owner := fmt.Sprintf("%s %s/%s", o.Kind, o.Metadata.Namespace, o.Metadata.Name)
		for i, value := range o.values() {
			if other, taken := owners[value]; taken {
				t.Fatalf("%s and %s both have %s", other, owner, value)
			}
			if owners[value] = owner; i == 0 {
				complete++
			}
		}
	}
	return owners, complete
}

func TestManyTeamsWhileTheLeaderIsKilled(t *testing.T) {
	c := testcluster.Start(t, "cp1", "cp2", "cp3")
	c.Install(t)
	c.Apply(t, largeProvider)

	file := c.Run(t, "cat "+teamFile) + testcluster.Manifest("web-1", "app", "{labels: {app: web}}")
	var namespaces, objects strings.Builder
	for i := range manyTeams {
		fmt.Fprintf(&namespaces, "---\n{apiVersion: v1, kind: Namespace, metadata: {name: team-%d, labels: {many: teams}}}\n", i)
		fmt.Fprintf(&objects, "---\n%s\n", strings.ReplaceAll(file, "\nmetadata: {", fmt.Sprintf("\nmetadata: {namespace: team-%d, ", i)))
	}
	const create = "kubectl create --validate=false -f - >/dev/null"
	if _, err := c.Feed(namespaces.String(), create); err != nil {
		t.Fatal(err)
	}
	applied := make(chan error, 1)
	go func() { _, err := c.Feed(objects.String(), create); applied <- err }()

	const objectsOfTeam = 5 // two networks, a router, a floating IP and a Service
	var early map[string]string
	testcluster.Eventually(t, "the first allocations", func() error {
		early, _ = allocations(t, c)
		return expect(len(early) > 0, "there is none")
	})
	killLeader(t, c)
	if _, complete := allocations(t, c); complete == manyTeams*objectsOfTeam {
		t.Error("the leader had finished before it was killed")
	}
	if err := <-applied; err != nil {
		t.Fatal(err)
	}
	var owners map[string]string
	for done := 0; done < manyTeams*objectsOfTeam; {
		before := done
		testcluster.Eventually(t, "further allocations", func() error {
			owners, done = allocations(t, c)
			return expect(done > before, fmt.Sprint(done, " objects have theirs"))
		})
	}
	for value, owner := range early {
		if owners[value] != owner {
			t.Errorf("%s of %s went to %q", value, owner, owners[value])
		}
	}

	c.Run(t, "kubectl delete namespace -l many=teams --wait=false >/dev/null")
	for left := manyTeams; left > 0; {
		before := left
		testcluster.Eventually(t, "further namespaces are gone", func() error {
			out, err := c.Try("kubectl get namespace -l many=teams -o name")
			if err == nil {
				left = len(strings.Fields(out))
			}
			return errors.Join(err, expect(left < before, fmt.Sprint(left, " are left")))
		})
	}
	waitGone(t, c, `"team-`)
}

// killLeader sends SIGKILL to the leader's process. Its kubelet starts it again.
func killLeader(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	c.Node(leader(t, c)).Run(t, `kill -9 $(ss -Hltnp 'sport = :8181' | grep -om1 'pid=[0-9]*' | cut -d= -f2)`)
}

// leader returns the node of the server that leads.
func leader(t *testing.T, c *testcluster.Cluster) string {
	t.Helper()
	type member struct {
		Name   string
		Leader bool
	}
	var list struct{ Members []member }
	if err := json.Unmarshal([]byte(c.Until(t, testcluster.Kvnet+"get members -o json", `"leader": true`)), &list); err != nil {
		t.Fatal(err)
	}
	return list.Members[slices.IndexFunc(list.Members, func(m member) bool { return m.Leader })].Name
}
