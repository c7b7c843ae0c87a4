package bench

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// The usual site. Each tenant also has a router, two groups, two load balancers and floating IPs. One policy selects every port.
const (
	usualWorkers        = 10
	usualTenants        = 10
	usualNetworkPorts   = 20
	usualTenantPorts    = networksPerTenant * usualNetworkPorts
	floatingIPsOfTenant = 10
)

// quietTime without a write to a switch ends a change.
const quietTime = 200 * time.Millisecond

// userSite is some copies of the usual site, which share their gateways.
type userSite struct {
	*site
	copies int
	// commandCPU and commandPeak add up what commands have used.
	commandCPU  time.Duration
	commandPeak int64
}

func usualTenant(i int) tenant {
	return tenant{number: i, namespace: fmt.Sprint("t", i), prefix: sharedPrefix, networks: networksPerTenant, balancers: 2, members: membersPerTenant}
}

// usualGuest returns the i-th VM of a tenant, on a worker of the tenant's copy.
func (t tenant) usualGuest(i int) guest {
	g := t.guest(i%networksPerTenant, i/networksPerTenant, t.number/usualTenants*usualWorkers+i/networksPerTenant%usualWorkers)
	g.port.body["securityGroups"] = []string{t.name(), t.webGroup().key}
	return g
}

func (t tenant) webGroup() resource {
	id := t.qualified("web")
	return resource{"security-group", id, map[string]any{"id": id, "name": "web", "rules": []any{
		map[string]any{"id": "http", "securityGroupId": id, "direction": "ingress", "protocol": "TCP", "portRangeMin": 80, "portRangeMax": 80},
		map[string]any{"id": "out", "securityGroupId": id, "direction": "egress"},
	}}}
}

// floatingIP returns that of the i-th VM in the first network.
func (t tenant) floatingIP(i int) resource {
	id := t.qualified(fmt.Sprint("fip-", i))
	return resource{"floating-ip", id, map[string]any{
		"id": id, "routerName": t.name(), "networkName": externalNet, "fixedIp": t.vmAddress(0, i), "vmName": t.guest(0, i, 0).vmName(),
		"floatingIp": address(172<<24|16<<16|16<<8, t.number*2*floatingIPsOfTenant+i),
	}}
}

// denyPolicy selects every port, and denies mail to some prefixes.
func denyPolicy(name string, prefixes int) resource {
	return resource{"firewall-policy", name, map[string]any{"name": name, "priority": 100, "action": "Deny", "rules": listOf(prefixes, func(i int) map[string]any {
		return map[string]any{"direction": "egress", "protocol": "TCP", "portRangeMin": 25, "portRangeMax": 25, "remoteIpPrefix": fmt.Sprintf("198.18.%d.0/24", 2*i)}
	})}}
}

func sitePolicy() resource { return denyPolicy("mail", 10) }

// build writes the objects, lets the server program the switches, and saves the manifests that commands read.
func (s *userSite) build(ctx context.Context) error {
	s.env = []string{"GOMEMLIMIT=" + chartMemoryLimit, "GOGC="}
	if err := s.startFleet(ctx, s.copies*usualWorkers); err != nil {
		return err
	}
	tenants := listOf(s.copies*usualTenants, usualTenant)
	for _, t := range tenants {
		objects := append(append(t.resources(), t.webGroup()), listOf(floatingIPsOfTenant, t.floatingIP)...)
		if err := s.create(ctx, objects...); err != nil {
			return err
		}
	}
	if err := s.create(ctx, sitePolicy()); err != nil {
		return err
	}
	ports := len(tenants) * usualTenantPorts
	if err := s.startGuests(ctx, ports, func(i int) guest { return tenants[i/usualTenantPorts].usualGuest(i % usualTenantPorts) }); err != nil {
		return err
	}
	s.leader.AuditInterval, s.leader.FullAuditInterval = 24*time.Hour, 24*time.Hour // an audit would be charged to some operation
	s.leader.Args = append(s.leader.Args, "--metrics-traffic")
	if err := s.manageBridges(ctx); err != nil {
		return err
	}
	programmed, err := s.settle(ctx, ports, settleTime)
	if err != nil {
		return err
	}
	used, err := usageOf(s.leader)
	if err != nil {
		return err
	}
	s.report("%d workers, %d ports, %d rules; programmed with %s of CPU, %d MiB at peak", s.copies*usualWorkers, ports, programmed.rules, short(used.cpu), used.peak>>20)
	if err := s.save(ctx, tenantFile, "get", "all", "-n", subject.namespace, "-o", "json"); err != nil {
		return err
	}
	return s.save(ctx, siteFile, "get", "all", "-o", "json")
}

// The manifests of one tenant and of the whole site.
const (
	tenantFile = "tenant.json"
	siteFile   = "site.json"
)

func (s *userSite) save(ctx context.Context, file string, args ...string) error {
	output, err := s.command(ctx, args).Output()
	if err != nil {
		return fmt.Errorf("kvnet %v: %w", args, err)
	}
	return os.WriteFile(filepath.Join(s.dir, file), output, 0o600)
}

// awaitRules waits until the leader has computed all writes, and the switches have been left alone for a while.
func (s *userSite) awaitRules(ctx context.Context) error {
	began := time.Now()
	return s.waitFor(ctx, quietTime, func() (string, error) {
		// The request is as cheap in the large site: it names one switch, and an owner that does not exist.
		status, _, err := s.leader.Do(ctx, http.MethodGet, "/kvnet/v1/flows?consistent=true&switch=of:1&owner=no/owner", nil)
		if err != nil || status != http.StatusOK {
			return "the leader to compute the rules", ctx.Err()
		}
		all, err := s.statuses()
		if time.Since(began) < quietTime || time.Since(totalsOf(all).written) < quietTime {
			return "the last write to a switch", err
		}
		return "", err
	})
}

func (g guest) vmName() string { return g.port.body["vmName"].(string) }
