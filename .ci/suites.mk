# What CI's quick suites and the parts of test-release run, and what they and test-long need. The Makefile includes this file.

# Takes the beginnings of tests' names without "Test", and gives the flag that runs them. A name may go on with /SUBTEST.
select   = -run '$(subst $() ,|,$(addprefix ^Test,$(1)))'
VERDICT := $(GO) run ./internal/test/testenv/verdict

DATAPATH ?= userspace
$(if $(filter userspace kernel,$(DATAPATH)),,$(error DATAPATH must be userspace or kernel, not $(DATAPATH)))

# ---- What the suites need

# The first run builds the kernel.
.PHONY: shipped
shipped: root
	@.ci/deps mount pivot_root
	@set -e; for part in linux openvswitch; do dir=$$(integration/kernel/prepare $$part); cat "$$dir/version"; done

.PHONY: qemu
qemu: root deps
	@.ci/deps qemu-system-x86_64 modprobe

# The long cases boot guests in QEMU, one by PXE, and run BIRD and DHCPv6 clients. Debian installs systemd-networkd disabled.
.PHONY: guest
guest:
	@.ci/deps bird dnsmasq ipxe radvd qemu-system-x86_64 ss systemd-networkd
	@integration/guest/build bin/guest
	@integration/guest/resolved bin/resolved

.PHONY: samba
samba:
	@integration/guest/samba bin/samba

# docs/tasks/vlan.md#a-trunk needs a newer CNI plugin than Debian has.
bin/cni-plugins/bridge:
	GOBIN=$(CURDIR)/$(@D) $(GO) install github.com/containernetworking/plugins/plugins/main/bridge@v1.10.0

.PHONY: firewalls
firewalls:
	@integration/firewall/run build

# The tests have no network, so they could not download the modules of these. A server must exit beside one of v0.10.0.
.PHONY: releases
releases:
	@set -e; for release in v0.10.0 last; do GO='$(GO)' .ci/earlier $$release >/dev/null; done

.PHONY: long-deps
long-deps: root deps guest samba releases bin/cni-plugins/bridge
	@.ci/deps ipvsadm strace

.PHONY: kubernetes
kubernetes: deps
	@integration/kubernetes/build

.PHONY: kubernetes-versions
kubernetes-versions: deps
	@integration/kubernetes/build versions

.PHONY: kubelets
kubelets: root deps image
	@.ci/deps iptables qemu-system-x86_64 ssh sshd tcpdump
	@integration/kubernetes/build nodes
	@integration/guest/cloud build

# The releases' manifests are unpacked without Go files, which ./... would take for packages of this module.
.PHONY: last-release
last-release:
	last=$$(GO='$(GO)' .ci/earlier last) && \
		$(GO) run ./deploy/image -binary $$last -arch $(ARCH) -name localhost/kvnet:released -out bin/kvnet-image-released.tar
	git -c safe.directory='$(CURDIR)' archive --prefix released/ $$(awk '/^[0-9a-f]/ {last = $$1} END {print last}' integration/compat/releases.txt) deploy | tar -x -C bin --exclude '*.go'

.PHONY: qemu-nodes
qemu-nodes: root deps image last-release
	@integration/kubernetes/build nodes
	@integration/kubernetes/qemu/node build
	last=$$(GO='$(GO)' .ci/earlier last) && \
		$(GO) run ./deploy/image -binary $$last -arch $(ARCH) -name localhost/kvnet:released -out bin/kvnet-openvswitch-image-released.tar $(DEBIAN)

.PHONY: browser
browser: root deps build
	@.ci/deps chromium
	cd integration/ui && npm ci --engine-strict --no-audit --no-fund

# ---- CI's parts of the shipped stack and of the API server. Each fails if a name matches no test that has passed.

# The upcalls, the workload, what only the kernel datapath can do, the isolation of tenants, and a case of each feature
# that the two datapaths implement differently.
QUICK_SHIPPED := NewPeers WorkloadSurvives Migrated Encryption ARouterOnTheNodeEgressWaits SwitchRestartsWithItsRules TunnelsSendFrom \
	UplinkOnTheKernelsDatapath NoTunnelPacket AZoneAtItsLimit ANamespaceWithManyZones FragmentsStay FramesReachExactly ACaptureShowsDHCP \
	Bandwidth$$/combined/a_port_is_limited Router$$/^FTP_opens Tenants/a_virtual_MAC_follows Tenants/only_rules_with_cluster \
	PlainNetworks/keepalived Peering$$/^a_member NextHolders OnlyTheOwnerSees Router$$/^no_host_outside EgressReuseAfter \
	BalancerClientsNeverWait PeersAreNeighbours APeeringRemovesNoPath TunnelsMoveToIPv6 DistributedFloatingIPs$$ NarrowedSourceRanges OneSourcePort \
	NeighboursOnOneWorker AMembersConnectionsAfterAGatewayChange OneWayFlows ConntrackFollowsConnections/IPv4/one_source_port

.PHONY: test-shipped-quick
test-shipped-quick: deps shipped
	@$(TEST) shipped ./agent/duties/encryption -short $(TESTFLAGS)
	@$(TEST) shipped '$(addprefix ./integration/,agent tenants isolation)' -short $(call select,$(QUICK_SHIPPED)) $(TESTFLAGS)
	@$(if $(TESTFLAGS),,$(VERDICT) bin/test-results $(addprefix Test,$(QUICK_SHIPPED)))

# These tests cover most of the Kubernetes code in a few minutes.
QUICK_APISERVER := VMsThroughTheSequencesOfKubeVirt ChosenValuesOutliveTheStoreTheClusterAndTheNetworks ARebuildUnderTrafficKeepsTeamsApart \
	ATeamSeesItsNetwork TheExamplesAreHad TheKindsOfTeamsWithIPv6 TheObjectsAndValuesOfTheManualAreAccepted \
	ADenyHoldsFromTheFirstPacketThroughMigrationAndARebuild TwoTeamsPeerAndEitherEndsIt ATeamsMistake ATeamCannotTake \
	AFullNetworkGrows TheKindFloatingIp PluralsMean RenderingTheChartAgain OnlyTheNamespaceDefault ServersComeAndGo \
	ABlankRuleStaysClosed ARuleThatLosesItsPeer AGrowthCanBeCorrected ATeamsFloatingIPShowsItsNode \
	OnePolicyKeepsDevelopment AGroupSelectsAPeersVMs ARollbackOfTheDefinitions
# With -short, these run on the oldest Kubernetes that the chart admits, and on the newest.
QUICK_APISERVER += EachKubernetes EachBlankField TheAnnotationIsWritten

.PHONY: test-apiserver-quick
test-apiserver-quick: root kubernetes
	@$(TEST) all ./integration/kubernetes -count 1 -timeout 30m -apiserver -short $(call select,$(QUICK_APISERVER)) \
		-skip 'TestVMsThroughTheSequencesOfKubeVirt/never-ready' $(TESTFLAGS)
	@$(if $(TESTFLAGS),,$(VERDICT) bin/test-results $(addprefix Test,$(QUICK_APISERVER)))

# ---- test-long

.PHONY: long-recorded long-selected
long-recorded: long-deps shipped kubernetes-versions firewalls
	@.ci/deps gcc
	@$(GO) build -o bin/longsuite ./internal/test/longsuite # go run would not pass a signal on
	@PATH=$$PATH:/usr/sbin:/sbin; stack=$$(uname -r; ovs-vswitchd --version; for part in linux openvswitch; do cat "$$(integration/kernel/prepare $$part)/version"; done); \
		GOGC=$${GOGC:-400} exec bin/longsuite -stack "$$stack" -shipped '$(SHIPPED_PACKAGES)' \
		$(if $(FOR),-for '$(FOR)') $(or $(PACKAGES),./...)

# A virtual clock needs such a timeout.
LONG := -count 1 -timeout 10h $(TESTFLAGS)

# This is test-long with TESTFLAGS or DATAPATH, whose results are not recorded.
long-selected: PARALLEL := -p 1 -parallel 3
long-selected: ALONE := -p 1 -parallel 1
SELECTED        := $(or $(PACKAGES),./...)
# Other packages would refuse its flag.
NEEDS_APISERVER := $(if $(word 2,$(PACKAGES)),,$(filter %integration/kubernetes,$(PACKAGES:/=)))
ON_KERNEL       := $(filter kernel,$(DATAPATH))
MACHINE_DEPS    := $(if $(ON_KERNEL),$(if $(filter qemu,$(MACHINE))$(KERNEL_SUITE),qemu,shipped))

long-selected: root deps $(MACHINE_DEPS) $(if $(findstring integration,$(SELECTED))$(filter ./...,$(SELECTED)),long-deps) $(if $(NEEDS_APISERVER),kubernetes-versions)
	@$(TEST) $(if $(ON_KERNEL),shipped,all) '$(SELECTED)' $(if $(NEEDS_APISERVER),-apiserver) $(LONG)

# ---- The parts of test-release

RELEASE_PARTS := kubelets kubernetes qemu modules packages api browser bare
.PHONY: $(addprefix release-,$(RELEASE_PARTS))
release-%: PARALLEL :=

# A test runs make release without a network, so package and image-sources fetch what it needs before.
release-kubelets: kubelets last-release package image-sources
	@$(TEST) all ./integration/kubernetes/kubelets -kubelets -v $(LONG)

# The chart's objects and their upgrade, the CRDs, the admission policies, and a server and an agent with their service accounts.
RELEASE_APISERVER := EachKubernetes EachBlankField TheAnnotationIsWritten TheLastReleasedChart TheExamplesAreHad TheKindsOfTeams$$ \
	TheKindsOfTeamsWithIPv6 TheObjectsAndValuesOfTheManualAreAccepted AgentEnrols RenderingTheChartAgain AStoredRouterWith

# The API server is the one that matches client-go.
release-kubernetes: root kubernetes
	@set -e; version=$$(integration/kubernetes/kube-apiserver/build); \
		KUBERNETES=$$version $(TEST) all ./integration/kubernetes -apiserver $(call select,$(RELEASE_APISERVER)) $(LONG)
	@$(if $(TESTFLAGS),,$(VERDICT) "$${RESULTS:-bin/test-results}" $(addprefix Test,$(RELEASE_APISERVER)))

release-qemu: qemu-nodes
	@$(TEST) all ./integration/kubernetes/kubelets -qemu-nodes -v $(call select,TheChartOnTheKernelDatapath) $(LONG)

# These need the modules of a distribution's kernel. Debian 11 has Linux 5.10.
release-modules: export MACHINE := qemu
release-modules: qemu firewalls
	@.ci/deps ipvsadm
	@KERNEL_SETUP='modprobe -a br_netfilter bonding 8021q macvlan tun' $(TEST) shipped ./agent/host/uplink $(LONG)
	@set -e; for suite in '' bullseye; do KERNEL_SUITE=$$suite KERNEL_SETUP='modprobe -a br_netfilter ip_vs ip_vs_rr' \
		$(TEST) shipped ./integration/agent $(call select,Filter) $(LONG); done
	@$(TEST) shipped ./integration/agent -firewalls $(call select,BesideAFirewall/ufw) $(LONG)

release-packages: root deps package
	@.ci/deps rpm systemd-analyze
	@$(TEST) all ./integration/install -install $(LONG)

# Runs a command beside an empty server, both in a network namespace of their own.
LIVE := $(GO) run ./integration/api/live -binary bin/kvnet

release-api: build
	python3.15 -m venv integration/api/.venv
	integration/api/.venv/bin/pip install --quiet --requirement integration/api/requirements.txt
	$(LIVE) integration/api/run

# Runs a command beside servers and real switches.
UILAB := $(GO) run ./integration/ui/lab -binary bin/kvnet

release-browser: browser kubernetes
	$(LIVE) node --test integration/ui/page.test.mjs
	$(UILAB) node --test integration/ui/status.test.mjs
	$(UILAB) -servers 1 node --test integration/ui/large.test.mjs
	$(UILAB) node --test integration/ui/diagnosis.test.mjs
	$(TEST) all ./integration/agent -browser -run TheStatusPage
	$(TEST) all ./integration/kubernetes -apiserver -browser -run TheStatusPage

TARGETS ?= demo test

# .ci/bare describes SUITE, MIRROR, COLD and KEEP_ROOT. Other variables reach the make in the root.
release-bare: root
	@GO='$(GO)' exec .ci/bare make --keep-going GO=go PARTS= $(TARGETS)
