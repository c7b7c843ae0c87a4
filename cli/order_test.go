package cli

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"kvnet/internal/test/testseed"
)

func TestAStepHasTheChangesThatNeedEachOtherAndComesAfterWhatTheyNeed(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		const size = 7
		var changes []change
		var needs [size][size]bool
		for i := range size {
			c := change{key: fmt.Sprint(i)}
			for _, needed := range rapid.SliceOfN(rapid.IntRange(0, size-1), 0, 2).Draw(t, "needs") {
				c.needs, needs[i][needed] = append(c.needs, objectID{key: fmt.Sprint(needed)}), true
			}
			changes = append(changes, c)
		}
		for via := range size {
			for i := range size {
				for j := range size {
					needs[i][j] = needs[i][j] || needs[i][via] && needs[via][j]
				}
			}
		}
		sortByNeeds(changes)
		place := map[string]int{}
		for i, s := range stepsOf(changes) {
			for _, c := range s {
				place[c.key] = i
			}
		}
		for i := range size {
			for j := range size {
				a, b := place[fmt.Sprint(i)], place[fmt.Sprint(j)]
				if len(place) != size || i != j && (a == b) != (needs[i][j] && needs[j][i]) || needs[i][j] && a < b {
					t.Fatalf("%d and %d have the steps %v", i, j, place)
				}
			}
		}
	})
}

// counting counts the transactions of a command.
func (l *liveServer) counting(transactions *atomic.Int32, cmd command) command {
	return l.through(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/kvnet/v1/transaction" {
			transactions.Add(1)
		}
		return false
	}, cmd)
}

func TestATransactionHasOnlyTheObjectsOfOneSwap(t *testing.T) {
	t.Parallel()
	const count = 24
	l := startServer(t)
	l.output("networks: [{name: a, cidr: 10.0.0.0/24}]")
	file := func(host func(int) int) string {
		text := "ports:\n"
		for i := range count {
			text += fmt.Sprintf("- {vmName: vm%d, macAddress: '02:00:00:00:00:%02x', networkId: a, ipAddress: 10.0.0.%d}\n", i, i, 10+host(i))
		}
		return text
	}
	l.output(file(func(i int) int { return i }))
	for _, c := range []struct {
		host         func(int) int
		transactions int32
	}{
		{func(i int) int { return i + 1 }, 0},               // each takes the next one's
		{func(i int) int { return (i ^ 1) + 1 }, count / 2}, // pairs swap
	} {
		var transactions atomic.Int32
		l.expect(l.counting(&transactions, l.apply(file(c.host))), `configured\n$`)
		l.expect(l.diff(file(c.host)), "^$")
		if transactions.Load() != c.transactions {
			t.Errorf("%d transactions, want %d", transactions.Load(), c.transactions)
		}
	}
}

func TestFloatingIPsSwapTheirAddressesOrTheirVMs(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	const file = "floating-ips: [{id: web, routerName: red/edge, floatingIp: 192.0.2.%d, vmName: %s, fixedIp: auto}, " +
		"{id: stage, routerName: red/edge, floatingIp: 192.0.2.%d, vmName: %s, fixedIp: auto}]"
	l.output(fmt.Sprintf(file, 5, "web", 6, "db"))
	for _, swapped := range []string{fmt.Sprintf(file, 6, "web", 5, "db"), fmt.Sprintf(file, 6, "db", 5, "web")} {
		l.expect(dryRun(DryRunServer, l.apply(swapped)), `^(\S+ configured \(dry run\)\n){2}$`)
		l.expect(l.apply(swapped), `^(\S+ configured\n){2}$`)
		l.expect(l.diff(swapped), "^$")
	}
}

func TestAFileThatFillsItsPoolIsAppliedInAnyOrder(t *testing.T) {
	t.Parallel()
	l, r := startServer(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 4 {
		hosts := r.Perm(5)
		objects := []string{
			"{kind: network, name: out, physicalNetwork: lan, cidr: 192.0.2.0/24, ipPool: 192.0.2.10-192.0.2.14}",
			"{kind: router, name: r, external: out}",
			"{kind: floating-ip, id: any, routerName: r}",
		}
		for i, host := range hosts[:3] {
			objects = append(objects, fmt.Sprintf("{kind: floating-ip, id: f%d, routerName: r, floatingIp: 192.0.2.1%d}", i, host))
		}
		r.Shuffle(len(objects), func(i, j int) { objects[i], objects[j] = objects[j], objects[i] })
		file := "[" + strings.Join(objects, ", ") + "]"
		if out := l.output(file); strings.Contains(out, "no router") {
			t.Errorf("%s\n%s", file, out)
		}
		l.expect(l.withFile(file, Session.DeleteAll), "network/out deleted")
	}
}

func TestAnAllocationWaitsForAnAddressThatTheFileGivesUp(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.output("networks: [" + outside + "]")
	const site = "networks: [{name: red/a, cidr: 10.1.0.0/24, ipPool: 10.1.0.5-10.1.0.5}, {name: red/b, cidr: 10.2.0.0/24, ipPool: 10.2.0.5-10.2.0.5}]\n" +
		"routers: [{name: red/edge, internal: [red/a, red/b], external: out}]\n"
	port := func(number int, network string) string {
		return fmt.Sprintf("{vmName: vm%d, macAddress: '02:00:00:00:00:0%[1]d', networkId: red/%s, ipAddress: auto}", number, network)
	}
	floating := func(number int) string {
		return fmt.Sprintf("floating-ips: [{id: red/f, routerName: red/edge, vmName: vm%d, fixedIp: auto}]", number)
	}
	for _, c := range []struct {
		ports []string
		more  string
	}{
		{[]string{port(1, "a")}, ""},
		{[]string{port(2, "a"), port(1, "b")}, ""},          // the first needs the second
		{[]string{port(2, "b"), port(1, "a")}, ""},          // they need each other
		{[]string{port(2, "b"), port(1, "a")}, floating(1)}, // it names the only address
		{[]string{port(2, "b"), port(3, "a")}, floating(3)},
	} {
		file := site + "ports: [" + strings.Join(c.ports, ", ") + "]\n" + c.more
		if out, _, err := l.run(l.admin, "", pruning("red", l.apply(file))); err != nil {
			t.Fatalf("%s\n%s%v", file, out, err)
		}
		l.expect(pruning("red", l.diff(file)), "^$")
		l.expectUsableAddresses()
	}
	tooMany := []string{port(4, "a"), port(2, "a"), port(3, "b")}
	l.expectRefusal(l.apply("ports: ["+strings.Join(tooMany, ", ")+"]"), "are taken")
}

func TestASwapWarnsOfNothingThatTheFileMends(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const file = `networks: [{name: out, type: FLAT, cidr: 192.0.2.0/24, ipPool: 192.0.2.2-192.0.2.254}, {name: a, cidr: 10.0.0.0/24}, {name: b, cidr: 10.1.0.0/24}, {name: c, cidr: 10.2.0.0/24}]
routers:
- {name: edge, internal: [a], external: out}
- {name: one, internal: [%[3]s], external: {network: out, ip: 192.0.2.10%[1]d}, peerRouter: {ip: 192.0.2.1}}
- {name: two, internal: [%[4]s], external: {network: out, ip: 192.0.2.10%[2]d}, peerRouter: {ip: 192.0.2.1}}
ports:
- {vmName: web1, macAddress: '02:00:00:00:00:01', networkId: a, ipAddress: 10.0.0.1%[1]d}
- {vmName: web2, macAddress: '02:00:00:00:00:02', networkId: a, ipAddress: 10.0.0.1%[2]d}
floating-ips: [{vmName: web1, routerName: edge, fixedIp: auto}, {vmName: web2, routerName: edge, fixedIp: auto}]`
	l.output(fmt.Sprintf(file, 1, 2, "b", "c"))
	if out := l.output(fmt.Sprintf(file, 2, 1, "c", "b")); strings.Contains(out, "no effect") || strings.Contains(out, "is taken") {
		t.Errorf("the swap prints:\n%s", out)
	}
}

func TestNodesChangeTheirAddressFamilyInOneTransaction(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	file := func(dataIP string) string {
		text := "nodes:\n"
		for n := 1; n <= 3; n++ {
			text += fmt.Sprintf("- {hostname: w%d, managementIp: 127.0.0.%[1]d, dataIp: '%s%[1]d'}\n", n, dataIP)
		}
		return text
	}
	l.output(file("10.0.0."))
	for _, c := range []struct {
		dataIP       string
		transactions int32
	}{{"10.0.1.", 0}, {"2001:db8::", 1}, {"10.0.0.", 1}} {
		var transactions atomic.Int32
		l.expect(l.counting(&transactions, l.apply(file(c.dataIP))), `w3 configured\n$`)
		l.expect(l.diff(file(c.dataIP)), "^$")
		if transactions.Load() != c.transactions {
			t.Errorf("to %s: %d transactions, want %d", c.dataIP, transactions.Load(), c.transactions)
		}
	}
}
