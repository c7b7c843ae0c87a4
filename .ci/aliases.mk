# The targets of earlier releases, which help does not list. Each runs a part of the five test targets. Add none.

.PHONY: test-apiserver test-kubelets test-kubernetes test-qemu-nodes test-install test-api test-ui test-bare test-upgrade bench-kernel
test-apiserver: long-apiserver
test-kubelets: release-kubelets
test-kubernetes: long-apiserver release-kubelets
test-qemu-nodes: release-qemu
test-install: release-packages
test-api: release-api
test-ui: release-browser
test-bare: release-bare
test-upgrade: release-upgrades
bench-kernel: bench-conntrack

.PHONY: test-integration
test-integration: PACKAGES := ./integration/...
test-integration: test

# Each of these has a package and its flags.
SEEDS ?= 1,2,3
test-agent:       SUBJECT = integration/agent $(if $(ON_KERNEL),-run 'Tunnel|Conntrack|Cleanup|Uplink|Egress|Switch|PodNetwork|DNS')
test-bgp:         SUBJECT = integration/bgp
test-changes:     SUBJECT = integration/changes -changes $(or $(CHANGES),500) -seed $(SEEDS)
test-connections: SUBJECT = integration/agent $(call select,WorkloadSurvivesWithoutAgents)
test-faults:      SUBJECT = integration/faults $(if $(filter-out all,$(FAULTS)),-run '^TestFaults$$/($(subst $() ,-,$(FAULTS)))',$(if $(ON_KERNEL),-run '^TestFaults$$/^gateway:'))
test-filter:      SUBJECT = integration/agent $(call select,Filter)
test-firewalls:   SUBJECT = integration/agent -firewalls $(call select,BesideAFirewall)
test-golden:      SUBJECT = integration/golden
test-guest:       SUBJECT = integration/tenants $(call select,BalancedGuestMigrates)
test-ipv6:        SUBJECT = integration/tenants $(call select,IPv6$$)
test-isolation:   SUBJECT = integration/isolation -frames $(or $(FRAMES),50000)
test-lan:         SUBJECT = integration/lan -seed $(SEEDS) $(if $(ON_KERNEL),-skip Samba)
test-lb-minute:   SUBJECT = integration/packets -updating 1m $(call select,LBUnderTraffic$$//under_traffic)
test-linear:      SUBJECT = integration/linear -linear $(or $(DURATION),10m)
test-outage:      SUBJECT = integration/agent $(call select,GuestsOutlast)
test-packets:     SUBJECT = integration/packets
test-pods:        SUBJECT = integration/kubernetes -apiserver $(call select,TheTasksOfTheManualWork/^pods$$ PodsReachWhatVMsReach/^seed_1$$)
test-quiet:       SUBJECT = integration/kubernetes -apiserver $(call select,AQuietHour)
test-router:      SUBJECT = integration/tenants $(call select,Router)
test-tenants:     SUBJECT = integration/tenants -skip '^TestRouter'
test-trace:       SUBJECT = northbound/explain -states $(or $(STATES),27)
test-workload:    SUBJECT = integration/agent $(call select,WorkloadSurvives Migrated Encryption)

SUBJECTS := $(addprefix test-,agent bgp changes connections faults golden guest ipv6 isolation lan lb-minute linear outage packets pods quiet router tenants trace workload)
ifeq ($(ON_KERNEL),)
SUBJECTS += test-filter test-firewalls
test-firewalls: firewalls
else
test-filter test-firewalls: release-modules
endif

.PHONY: $(SUBJECTS) test-filter test-firewalls test-overlay
$(SUBJECTS): root deps $(MACHINE_DEPS)
	@$(call LONG_RUN,./$(firstword $(SUBJECT)),-v $(wordlist 2,99,$(SUBJECT)) $(CASES))

$(SUBJECTS): ALONE := -p 1 -parallel 1

test-overlay: root deps $(MACHINE_DEPS)
	@$(OVERLAY_RUNS)

test-agent test-bgp test-connections test-faults test-filter test-guest test-ipv6 test-lan test-packets test-tenants: long-deps
test-agent test-guest: export CLOCK := real
test-lb-minute: RACE := 1
test-outage test-pods test-quiet test-workload: ON_KERNEL := kernel
test-outage test-pods test-quiet test-workload: shipped
test-workload: releases
test-pods test-quiet: export CLOCK := preemptive
test-pods test-quiet: kubernetes

test-%-kernel:
	@$(MAKE) --no-print-directory test-$* DATAPATH=kernel
