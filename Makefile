# `make help` lists the targets: it prints the comments that start with ## and ##@.

GO        ?= go
TESTFLAGS ?=
VERSION   ?= $(shell .ci/version)

# Every go command gets the same flags, so that all share one build cache. nomsgpack drops a codec
# of gin that kvnet does not use. Stamping from git fails in a clone that another user owns.
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -buildvcs=false -tags=nomsgpack
export CGO_ENABLED := 0
# Without this, every program built with -race sleeps for a second when it exits.
export GORACE ?= atexit_sleep_ms=0
# The seed of the property tests.
export RAPID_SEED ?= 1

GOBUILD  := $(GO) build -ldflags '-s -w -X main.version=$(VERSION)'
COMMANDS := ./cmd/kvnet ./cmd/kvnet-cni
GOTEST   := KVNET_TEST_MODE=all KVNET_BINARY=$(CURDIR)/bin/kvnet $(GO) test -vet=off -count 1
RELEASES  = $(shell awk '/^[0-9a-f]/ {print $$2}' integration/compat/releases.txt)

.DEFAULT_GOAL := build
# Two suites at once would compete for the processors.
.NOTPARALLEL:

.PHONY: root deps
root:
	@[ "$$(id -u)" = 0 ] || { echo 'make $(MAKECMDGOALS) creates network namespaces and switches: run it as root.' >&2; exit 1; }

# The programs that labs and demos run. Check a new target with: make test-bare TARGETS=name
LAB := ovs-vswitchd ovs-ofctl ip sysctl ping nft busybox curl

deps:
	@.ci/deps $(LAB) conntrack dhclient dig frr git iptables-nft jq keepalived mount openssl time wg

# The long cases boot guests in QEMU, one by PXE, and run BIRD and DHCPv6 clients. Debian installs systemd-networkd disabled.
.PHONY: guest
guest:
	@.ci/deps bird dnsmasq ipxe radvd qemu-system-x86_64 systemd-networkd
	@integration/guest/build bin/guest
	@integration/guest/resolved bin/resolved

.PHONY: samba
samba:
	@integration/guest/samba bin/samba

##@ Build

# The targets that help lists first.
EVERYDAY := build demo test-unit test test-shipped lint generate test-long test-kubernetes image clean

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' -v everyday='$(EVERYDAY)' ' \
		/^##@/ {rest = rest "\n" substr($$0, 5) "\n"} \
		/^[a-z0-9-]+:.*## / {line[$$1] = sprintf("  %-24s %s\n", $$1, $$2); if (!index(" " everyday " ", " " $$1 " ")) rest = rest line[$$1]} \
		END {print "Start here"; n = split(everyday, name, " "); for (i = 1; i <= n; i++) printf "%s", line[name[i]]; printf "%s", rest}' Makefile

.PHONY: build
build: ## Build the static binaries bin/kvnet and bin/kvnet-cni
	$(GOBUILD) -o bin/ $(COMMANDS)

# A pushed tag serves both architectures, unless ARCH names one.
PUSHED_ARCHES := $(or $(ARCH),amd64 arm64)
IMAGE_ARCHES  := $(if $(filter-out 0 false,$(PUSH)),$(PUSHED_ARCHES),$(or $(ARCH),$(shell $(GO) env GOARCH)))
ARCH  ?= $(shell $(GO) env GOARCH)
IMAGE ?= localhost/kvnet:latest
ARCHIVE := image
LOCK    := deploy/image/openvswitch.lock
DEBIAN   = -openvswitch $(LOCK) $(if $(MIRROR),-mirror '$(MIRROR)')
# The repository that images and published charts name.
SOURCE_URL ?= $(shell .ci/source-url)
# Takes an architecture, and the directory of its binaries.
NOTICES = $(GO) run ./deploy/notices -arch $(1) -out $(2)/THIRD-PARTY-NOTICES $(COMMANDS)
MAKEIMAGE = $(GO) run ./deploy/image -binary 'bin/{arch}/kvnet' -plugin 'bin/{arch}/kvnet-cni' -arch $(shell echo $(IMAGE_ARCHES) | tr ' ' ,) \
	-notices 'bin/{arch}/THIRD-PARTY-NOTICES' -source '$(SOURCE_URL)' -version '$(VERSION)' -name '$(IMAGE)' \
	-push=$(or $(PUSH),false) -immutable=$(or $(IMMUTABLE),false)

# The image with Open vSwitch comes first, so that nothing is pushed if a download fails.
.PHONY: image
image: ## Build reproducible container images in bin/, one with Open vSwitch (ARCH=arm64, IMAGE=name:tag, PUSH=1)
	set -e; for arch in $(IMAGE_ARCHES); do GOOS=linux GOARCH=$$arch $(GOBUILD) -o bin/$$arch/ $(COMMANDS); $(call NOTICES,$$arch,bin/$$arch); done
	$(MAKEIMAGE) -out 'bin/kvnet-openvswitch-$(ARCHIVE)-{arch}.tar' $(DEBIAN)
	$(MAKEIMAGE) -out 'bin/kvnet-$(ARCHIVE)-{arch}.tar'

.PHONY: image-sources
image-sources: ## Download the source packages of the image with Open vSwitch into an archive in bin/
	@mkdir -p bin
	$(GO) run ./deploy/image -only-sources -out bin/kvnet-openvswitch-sources.tar $(DEBIAN)

.PHONY: check-lock
check-lock: ## Fail if Debian has newer packages than the image with Open vSwitch
	@mkdir -p bin
	deploy/image/lock >bin/openvswitch.lock
	@diff -U0 -I '^snapshot ' $(LOCK) bin/openvswitch.lock || { echo 'The lock is outdated. To renew it: make check-lock; cp bin/openvswitch.lock $(LOCK)' >&2; exit 1; }

PREFIX     ?= /usr/local
SYSCONFDIR ?= $(if $(filter /usr /usr/local,$(PREFIX)),,$(PREFIX))/etc
FILES       = DESTDIR='$(DESTDIR)' PREFIX='$(PREFIX)' SYSCONFDIR='$(SYSCONFDIR)' deploy/package/files

.PHONY: install uninstall
install: build ## Install kvnet, its systemd units and shell completion (PREFIX=/usr/local, DESTDIR)
	$(call NOTICES,$(ARCH),bin)
	$(FILES) install bin/kvnet

uninstall: ## Remove what install has installed, except for the settings
	$(FILES) uninstall

.PHONY: package
package: build ## Build a .deb and an .rpm in bin/ (ARCH=arm64)
	GOOS=linux GOARCH=$(ARCH) $(GOBUILD) -o bin/$(ARCH)/ $(COMMANDS)
	$(call NOTICES,$(ARCH),bin/$(ARCH))
	GO='$(GO)' VERSION='$(VERSION)' deploy/package/build $(ARCH)

.PHONY: release
release: ## Build a release in bin/release, and push its images and charts (REGISTRY=host/path, VERSION=v1.2.3)
	@REGISTRY='$(REGISTRY)' VERSION='$(VERSION)' SOURCE_URL='$(SOURCE_URL)' deploy/release/publish $(PUSHED_ARCHES)

.PHONY: build-race
build-race:
	@.ci/deps gcc
	CGO_ENABLED=1 $(GO) build -race -ldflags '-s -w' -o bin/kvnet-race ./cmd/kvnet

# Servers with a deliberate weakness, for the fault tests: one sends no generation ids, the other
# keeps etcd's leader on kvnet's leader.
.PHONY: build-nogeneration build-together
build-nogeneration build-together: build-%:
	$(GOBUILD) -tags nomsgpack,kvnet_$* -o bin/kvnet-$* ./cmd/kvnet

.PHONY: generate
generate: ## Regenerate API descriptions, CRDs and the manual's reference
	$(GO) generate ./...
	$(GO) test -vet=off ./internal/doctest ./internal/rulefields ./cmd/kvnet ./northbound/internal/diagnosis -run '^TestGenerated' -update

.PHONY: clean
clean: ## Remove what the targets built
	rm -rf bin integration/api/.venv integration/ui/node_modules

##@ Test (TESTFLAGS go to go test)

# Most tests wait more than they compute, so more of them run at once than there are processors. The race detector
# uses up that slack. ALONE is for the tests that assert a loss or a deadline, and PARALLEL for the others.
RACE     ?= 0
PARALLEL ?= -p $(if $(filter-out 0,$(RACE)),3,5) -parallel 3
ALONE    ?= $(if $(filter-out 0,$(RACE)),-p 1 -parallel 1,-p 2 -parallel 2)
SHORT    := -short
SUITE_RUN = GO='$(GO)' RACE='$(RACE)' PARALLEL='$(PARALLEL)' ALONE='$(ALONE)' .ci/test
BINARIES := build $(if $(filter-out 0,$(RACE)),build-race)

# Fewer collections save time in the compiler, the linker and the tests.
test test-unit test-integration vet: export GOGC ?= 400

.PHONY: test-unit
test-unit: ## Run the tests that need only Go
	@$(SUITE_RUN) unit "$$($(GO) list ./... | grep -v ^kvnet/integration)" $(SHORT) $(TESTFLAGS)

.PHONY: test
test: root deps $(BINARIES) ## Run those and the tests with real switches (RACE=1: with the race detector)
	$(SUITE_RUN) all ./... $(SHORT) $(TESTFLAGS)

.PHONY: test-integration
test-integration: root deps $(BINARIES) ## Run the part of test that is in integration/
	$(SUITE_RUN) all ./integration/... $(SHORT) $(TESTFLAGS)

TARGETS ?= demo test

# .ci/bare describes SUITE, MIRROR, COLD and KEEP_ROOT. Other variables reach the make in the root.
.PHONY: test-bare
test-bare: root ## Run demo and test in a new minimal Debian (SUITE=trixie, TARGETS=demo)
	@GO='$(GO)' exec .ci/bare make --keep-going GO=go $(TARGETS)

# The race detector runs where RACE=1 leaves it out. Only the first shard runs vet.
.PHONY: test-long valid-shard
test-long: SHORT :=
test-long: RACE := rest
test-long: PARALLEL := -p 1 -parallel 3
test-long: ALONE := -p 1 -parallel 1
test-long: export ONLY_SHARD := $(SHARD)
test-long: valid-shard root guest samba $(if $(filter-out 1/%,$(SHARD)),,vet) build-race test $(if $(SHARD),,test-shipped test-workload test-qemu-nodes) ## Run vet, test with all cases and repetitions, test-shipped, test-workload and test-qemu-nodes (SHARD=3/16: a part of that and of test-kubernetes)

valid-shard:
	@[ -z "$$ONLY_SHARD" ] || GO='$(GO)' .ci/shard "$$ONLY_SHARD" >/dev/null

.PHONY: vet
vet: ## Run go vet
	$(GO) vet ./...

.PHONY: lint
lint: vet ## Run vet, golangci-lint on new code, and the import rules
	.ci/lint

.PHONY: lint-workflows
lint-workflows: ## Check the GitHub workflows with actionlint
	@dir=$${XDG_CACHE_HOME:-$$HOME/.cache}/kvnet-actionlint; .ci/conda "$$dir" actionlint && "$$dir/bin/actionlint"

.PHONY: vulncheck
vulncheck: ## Look for known vulnerabilities in what the binaries call (needs the internet)
	@.ci/deps jq
	GO='$(GO)' .ci/vulncheck -tags nomsgpack $(COMMANDS)

FUZZTIME ?= 1m

.PHONY: fuzz
fuzz: deps ## Run property tests with a new seed, then each fuzzer (FUZZTIME=1m)
	@seed=$$(date +%s); echo "== RAPID_SEED=$$seed"; RAPID_SEED=$$seed $(GO) test -vet=off -count 1 -timeout 60m \
		$$(grep -rlE --include='*_test.go' 'pgregory.net/rapid|internal/testseed' . | xargs -rn1 dirname | sort -u)
	@set -e; grep -rho --include='*_test.go' -H '^func Fuzz[A-Za-z0-9_]*' . | sort | while IFS=: read -r file fuzz; do \
		echo "== $${fuzz#func } ($$(dirname "$$file"))"; \
		$(GO) test -run '^$$' -fuzz "^$${fuzz#func }$$" -fuzztime $(FUZZTIME) "$$(dirname "$$file")"; \
	done

##@ Suites for one subject (see docs/develop/testing.md)

FROM ?= $(RELEASES)

.PHONY: test-upgrade
test-upgrade: root deps build ## Upgrade from each release under traffic (FROM=v0.2.0)
	@[ -n '$(FROM)' ] || { echo 'FROM names no release to upgrade from.' >&2; exit 1; }
	@set -e; for release in $(FROM); do echo "== from $$release"; earlier=$$(GO='$(GO)' .ci/earlier $$release); \
		KVNET_EARLIER_BINARY=$$earlier $(GOTEST) -timeout 60m -v ./integration/faults -run '^TestUpgrade$$' $(TESTFLAGS); done

.PHONY: test-golden
test-golden: root deps build ## Replay the recordings of ONOS with every tunnel type
	$(GOTEST) -timeout 30m ./integration/golden -variants $(TESTFLAGS)

STATES ?= 27

.PHONY: test-trace
test-trace: deps ## Compare kvnet trace with ofproto/trace (STATES=27)
	$(GOTEST) -timeout 60m -v ./northbound/explain -states $(STATES) $(TESTFLAGS)

.PHONY: test-bgp
test-bgp: root deps build ## Announce routes to FRR and BIRD while servers, gateways and peers fail
	@.ci/deps bird ss
	$(GOTEST) -timeout 30m -v ./integration/bgp $(TESTFLAGS)

.PHONY: test-lb-minute
test-lb-minute: root deps build-race ## Update load balancers under traffic for a minute
	GO='$(GO)' RACE=all .ci/test all ./integration/packets -run '^TestLBUnderTraffic$$/.*/under_traffic' -updating 1m

DURATION ?= 10m

.PHONY: test-linear
test-linear: root deps build ## Check linearizability while servers fail (DURATION=10m)
	$(GOTEST) -timeout 0 -v ./integration/linear -run '^TestLinearizable$$' -linear $(DURATION) $(TESTFLAGS)

.PHONY: kubernetes
kubernetes: deps
	@integration/kubernetes/build

.PHONY: test-kubernetes
test-kubernetes: test-apiserver test-kubelets ## Run test-apiserver and test-kubelets (needs micromamba)

.PHONY: test-apiserver
test-apiserver: root kubernetes build ## Test against a real kube-apiserver
	@set -e; for release in v0.5.0 v0.6.0 v0.7.0; do GO='$(GO)' .ci/earlier $$release; done # the tests have no network to build them
	$(GOTEST) -timeout 60m -v ./integration/kubernetes -apiserver $(TESTFLAGS)

# These tests cover most of the Kubernetes code in under five minutes.
QUICK_APISERVER := VMsThroughTheSequencesOfKubeVirt ChosenValuesOutliveTheStoreTheClusterAndTheNetworks ARebuildUnderTrafficKeepsTeamsApart \
	ATeamSeesItsNetwork TheExamplesAreHad TheKindsOfTeamsWithIPv6 TheObjectsAndValuesOfTheManualAreAccepted \
	ADenyHoldsFromTheFirstPacketThroughMigrationAndARebuild

.PHONY: test-apiserver-quick
test-apiserver-quick: root kubernetes build ## Run the part of test-apiserver that .ci/run has
	$(GOTEST) -timeout 20m -v ./integration/kubernetes -apiserver -run '^Test($(shell echo $(QUICK_APISERVER) | tr ' ' '|'))$$' \
		-skip 'TestVMsThroughTheSequencesOfKubeVirt/never-ready' $(TESTFLAGS)

.PHONY: kubelets
kubelets: root deps image
	@.ci/deps iptables qemu-system-x86_64 ssh sshd tcpdump
	@integration/kubernetes/build nodes
	@integration/guest/cloud build

# The last release without the chart. A test moves its deploy/base to the chart.
BEFORE_CHART := 5e669ac

# The releases' manifests are unpacked without Go files, which ./... would take for packages of this module.
.PHONY: last-release
last-release:
	last=$$(GO='$(GO)' .ci/earlier $(lastword $(RELEASES))) && \
		$(GO) run ./deploy/image -binary $$last -arch $(ARCH) -name localhost/kvnet:released -out bin/kvnet-image-released.tar
	git -c safe.directory='$(CURDIR)' archive --prefix released/ $$(awk '/^[0-9a-f]/ {last = $$1} END {print last}' integration/compat/releases.txt) deploy | tar -x -C bin --exclude '*.go'

# A test runs make release without a network, so package and image-sources fetch what it needs before.
.PHONY: test-kubelets
test-kubelets: kubelets last-release package image-sources ## Test the Helm chart under real kubelets
	earlier=$$(GO='$(GO)' .ci/earlier $(BEFORE_CHART)) && \
		$(GO) run ./deploy/image -binary $$earlier -arch $(ARCH) -name localhost/kvnet:earlier -out bin/kvnet-image-earlier.tar
	git -c safe.directory='$(CURDIR)' archive --prefix earlier/ $(BEFORE_CHART) deploy | tar -x -C bin --exclude '*.go'
	$(GOTEST) -timeout 90m -v ./integration/kubernetes/kubelets -kubelets $(TESTFLAGS)

.PHONY: qemu-nodes
qemu-nodes: root deps image last-release
	@integration/kubernetes/build nodes
	@integration/kubernetes/qemu/node build
	last=$$(GO='$(GO)' .ci/earlier $(lastword $(RELEASES))) && \
		$(GO) run ./deploy/image -binary $$last -arch $(ARCH) -name localhost/kvnet:released -out bin/kvnet-openvswitch-image-released.tar $(DEBIAN)

.PHONY: test-qemu-nodes
test-qemu-nodes: qemu-nodes ## Install, upgrade and remove the chart on two emulated nodes with the kernel datapath (needs micromamba)
	$(GOTEST) -timeout 2h -v ./integration/kubernetes/kubelets -qemu-nodes -run '^TestTheChartOnTheKernelDatapath$$' $(TESTFLAGS)

.PHONY: test-install
test-install: root deps package ## Run the first network from the packages and from make install
	@.ci/deps rpm systemd-analyze
	$(GOTEST) -timeout 30m -v ./integration/install -install $(TESTFLAGS)

# Runs a command beside an empty server, both in a network namespace of their own.
LIVE := $(GO) run ./integration/api/live -binary bin/kvnet

.PHONY: test-api
test-api: build ## Check REST against its OpenAPI descriptions
	@.ci/deps venv
	python3 -m venv integration/api/.venv
	integration/api/.venv/bin/pip install --quiet --requirement integration/api/requirements.txt
	$(LIVE) integration/api/run

# Runs a command beside servers and real switches.
UILAB := $(GO) run ./integration/ui/lab -binary bin/kvnet

.PHONY: browser
browser: root deps build
	@.ci/deps chromium node npm
	cd integration/ui && npm ci --no-audit --no-fund

.PHONY: test-ui
test-ui: browser ## Use Swagger UI and the status page in Chromium (PICTURES=dir)
	$(LIVE) node --test integration/ui/page.test.mjs
	$(UILAB) node --test integration/ui/status.test.mjs
	$(UILAB) -servers 1 node --test integration/ui/large.test.mjs

.PHONY: picture
picture: browser ## Retake the README's picture of the status page
	$(UILAB) node integration/ui/picture.mjs docs/images/status-page.png

##@ The shipped stack: the image's Open vSwitch on the kernel datapath, in User-Mode Linux

# The first run builds the kernel.
.PHONY: shipped
shipped: root deps build
	@set -e; for part in linux openvswitch; do dir=$$(integration/kernel/prepare $$part); cat "$$dir/version"; done

# The longest package comes first. A machine has one processor, so it runs one test at a time.
SHIPPED_PACKAGES := $(addprefix ./integration/,tenants agent packets isolation changes) ./handlers/securitygroup ./cmd/internal/agent/duties/encryption
SHIPPED_TEST      = $(GO) tool gotestsum --hide-summary skipped --raw-command -- env $(GOTEST) -json -exec $(IN_MACHINE) -parallel 1 -timeout 40m
# Debian's own releases mishandle fragments in userspace, so these run on the image's userspace datapath too.
FRAGMENT_TESTS   := ^Test(FragmentsStayWithTheirTenantUnlessCheckWarns|ClientsThatStopReadingFreeTheirSlots)$$

.PHONY: test-shipped
test-shipped: shipped ## Run the short packet tests on the image's Open vSwitch and the kernel datapath
	OVS_DATAPATH=system $(SHIPPED_TEST) $(SHIPPED_PACKAGES) -short $(TESTFLAGS)
	OVS_DATAPATH=netdev $(SHIPPED_TEST) ./integration/tenants ./integration/agent -short -run '$(FRAGMENT_TESTS)' $(TESTFLAGS)

# The upcalls, the workload, what only the kernel datapath can do, and the isolation of tenants.
QUICK_SHIPPED := NewPeers WorkloadSurvives Migrated Encryption ARouterOnTheNodeEgressWaits SwitchRestartsWithItsRules TunnelsSendFrom \
	UplinkOnTheKernelsDatapath NoTunnelPacket ANamespaceWithManyZones FragmentsStay FramesReachExactly

.PHONY: test-shipped-quick
test-shipped-quick: shipped ## Run the part of test-shipped that .ci/run has
	OVS_DATAPATH=system $(SHIPPED_TEST) $(addprefix ./integration/,agent tenants isolation) -short -run '^Test($(shell echo $(QUICK_SHIPPED) | tr ' ' '|'))' $(TESTFLAGS)
	OVS_DATAPATH=system $(SHIPPED_TEST) ./cmd/internal/agent/duties/encryption -short $(TESTFLAGS)

.PHONY: test-workload
test-workload: shipped ## Run one workload through all disturbances: migrations, failovers, restarts, an upgrade, no leader
	earlier=$$(GO='$(GO)' .ci/earlier $(lastword $(RELEASES))) && KVNET_EARLIER_BINARY=$$earlier OVS_DATAPATH=system \
		$(GOTEST) -exec $(IN_MACHINE) -timeout 0 -v ./integration/agent -run '^Test(WorkloadSurvives.*|Migrated.*|Encryption.*)$$' $(TESTFLAGS)

# kube-apiserver spins while it starts.
.PHONY: test-quiet
test-quiet: shipped kubernetes ## Leave two teams with Services and steady clients alone for a virtual hour
	OVS_DATAPATH=system CLOCK=preemptive $(GOTEST) -exec $(IN_MACHINE) -timeout 0 -v ./integration/kubernetes -apiserver -run '^TestAQuietHour$$' $(TESTFLAGS)

.PHONY: test-pods
test-pods: shipped kubernetes ## Follow the manual's task for pods, and replace VMs with pods, on the shipped stack
	OVS_DATAPATH=system CLOCK=preemptive $(GOTEST) -exec $(IN_MACHINE) -timeout 0 -v ./integration/kubernetes -apiserver \
		-run '^Test(TheTasksOfTheManualWork|PodsReachWhatVMsReach)$$/^(pods|seed_1)$$' $(TESTFLAGS)

.PHONY: test-outage
test-outage: shipped ## Reboot guests, renew leases and keep VPNs while all servers are down for a virtual hour
	OVS_DATAPATH=system $(GOTEST) -exec $(IN_MACHINE) -timeout 0 -v ./integration/agent -run '^TestGuestsOutlastAnOutageOfAllServers$$' $(TESTFLAGS)

##@ Suites for both datapaths (DATAPATH=kernel: on the shipped stack)

.PHONY: test-packets
test-packets: root deps build ## Run all cases of SNAT, floating IPs, load balancers and security groups
	$(GOTEST) -timeout 60m -v ./integration/packets $(DATAPATH_FLAGS) $(TESTFLAGS)

FRAMES ?= 50000

.PHONY: test-isolation
test-isolation: root deps build ## Compare where random frames arrive with an oracle (FRAMES=50000)
	$(GOTEST) -timeout 60m -v ./integration/isolation -frames $(FRAMES) $(DATAPATH_FLAGS) $(TESTFLAGS)

CHANGES ?= 500
SEEDS   ?= 1,2,3

.PHONY: test-changes
test-changes: root deps build ## Make random changes under running guests and flows (CHANGES=500, SEEDS=1,2,3)
	$(GOTEST) -timeout 60m -v -parallel 3 ./integration/changes -changes $(CHANGES) -seed $(SEEDS) $(DATAPATH_FLAGS) $(TESTFLAGS)

.PHONY: test-lan
test-lan: root deps samba build ## Compare with a Linux bridge and router, and join a Samba domain (SEEDS=1,2,3)
	@.ci/deps dnsmasq
	$(GOTEST) -timeout 60m -v ./integration/lan -seed $(SEEDS) $(DATAPATH_FLAGS) $(TESTFLAGS)

OVERLAYS ?= VXLAN GRE GENEVE

.PHONY: test-overlay
test-overlay: root deps build ## Run the packet tests on tunnel networks (OVERLAYS=GRE)
	@set -e; for type in $(OVERLAYS); do echo "== $$type"; \
		$(GOTEST) -timeout 30m ./integration/packets -run '^Test(Overlay|Routing|SNAT|LB|FIP|SecurityGroups)' -inside $$type $(DATAPATH_FLAGS) $(TESTFLAGS); done

.PHONY: test-tenants
test-tenants: root deps build ## Run all cases of tenant networks, with keepalived
	$(GOTEST) -timeout 60m -v -parallel 1 ./integration/tenants -skip '^TestRouter' $(DATAPATH_FLAGS) $(TESTFLAGS)

.PHONY: test-router
test-router: root deps build ## Run all cases of routers: TTL, MTU, static routes, FTP
	$(GOTEST) -timeout 30m -v -parallel 1 ./integration/tenants -run '^TestRouter' $(DATAPATH_FLAGS) $(TESTFLAGS)

FAULTS ?= all
KILLS  ?= 5

.PHONY: test-faults
test-faults: root deps build build-nogeneration build-together ## Kill, pause and partition servers and switches (FAULTS=regexp)
	@.ci/deps strace
	KVNET_NOGENERATION_BINARY=$(CURDIR)/bin/kvnet-nogeneration KVNET_TOGETHER_BINARY=$(CURDIR)/bin/kvnet-together \
		$(GOTEST) -timeout 2h -v ./integration/faults -faults '$(FAULTS)' -kills $(KILLS) $(DATAPATH_FLAGS) $(TESTFLAGS)

# BEFORE is the version that is upgraded while the connections are held.
CONNECTIONS  ?= 200
BEFORE       ?= $(lastword $(RELEASES))
PACKET_CASES := SurvivesAnUpgrade

.PHONY: test-connections
test-connections: root deps build ## Hold TCP connections through failovers (CONNECTIONS=200)
	@earlier=$$(GO='$(GO)' .ci/earlier '$(BEFORE)') && KVNET_EARLIER_BINARY=$$earlier \
		$(GOTEST) -timeout 2h -v ./integration/connections -connections $(CONNECTIONS) -crowd 1000 $(DATAPATH_FLAGS) $(TESTFLAGS) && \
		KVNET_EARLIER_BINARY=$$earlier $(GOTEST) -v ./integration/packets ./integration/tenants -run '$(PACKET_CASES)' $(DATAPATH_FLAGS)

.PHONY: test-guest
test-guest: root deps guest build ## Migrate a QEMU guest that is a client and a member of load balancers
	$(GOTEST) -timeout 30m -v ./integration/tenants -run '^TestBalancedGuestMigrates$$' $(DATAPATH_FLAGS) $(TESTFLAGS)

.PHONY: test-ipv6
test-ipv6: root deps build ## Run all cases of IPv6
	$(GOTEST) -timeout 60m -v ./integration/tenants -run '^TestIPv6$$' $(DATAPATH_FLAGS) $(TESTFLAGS)

.PHONY: test-agent
test-agent: root deps build ## Test the agent: tunnel filter, conntrack limits, uplinks, node egress, switch restarts, cleanup
	earlier=$$(GO='$(GO)' .ci/earlier $(lastword $(RELEASES))) && KVNET_EARLIER_BINARY=$$earlier \
		$(GOTEST) -timeout 60m -v ./integration/agent $(DATAPATH_FLAGS) $(TESTFLAGS)

.PHONY: test-firewalls
test-firewalls: root deps build ## Test the node egress beside firewalld, ufw, nftables and both kinds of iptables
	@integration/firewall/run build
	$(GOTEST) -timeout 60m -v ./integration/agent -run '^TestBesideAFirewall$$' -firewalls $(DATAPATH_FLAGS) $(TESTFLAGS)

.PHONY: test-filter
test-filter: root deps build ## Test the tunnel filter; in the kernel also with IPVS and br_netfilter, and on Linux 5.10
	@.ci/deps ipvsadm
	set -e; for suite in '' $(OLD_KERNEL); do \
		KERNEL_SUITE=$$suite $(GOTEST) -v ./integration/agent -run '^TestFilter' $(DATAPATH_FLAGS) $(TESTFLAGS); done

DATAPATH       ?= userspace
BOTH_DATAPATHS := $(addprefix test-,overlay tenants router faults connections guest ipv6 agent firewalls filter packets isolation changes lan)
# The others run in User-Mode Linux. These load a distribution's modules, in QEMU.
NEED_MODULES   := test-firewalls test-filter
IN_MACHINE     := $(CURDIR)/integration/kernel/run

ifeq ($(DATAPATH),kernel)
ifneq ($(filter-out $(BOTH_DATAPATHS) bench-ovn test-bare,$(filter test% demo% bench%,$(MAKECMDGOALS))),)
$(error DATAPATH=kernel works with these targets: $(BOTH_DATAPATHS) bench-ovn)
endif
export OVS_DATAPATH := system
OLD_KERNEL := bullseye
# QEMU's machine has a /tmp of its own, so the test binary is built in the checkout.
GOTEST         := GOTMPDIR=$(CURDIR)/bin $(GOTEST) -v -exec $(IN_MACHINE)
DATAPATH_FLAGS  = -parallel 1 -timeout 10h $(CASES)
$(NEED_MODULES): export MACHINE = qemu
$(NEED_MODULES): kernel
# A flood or an emulated guest never waits, and so would stop the virtual clock.
test-agent test-guest bench-ovn: export CLOCK = real
test-faults: CASES = -kills 0 -faults '$(if $(filter-out all,$(FAULTS)),$(FAULTS),gateway: )'
test-agent: CASES = -run 'Tunnel|Conntrack|Cleanup|Uplink|Egress|Switch|PodNetwork|DNS'
test-agent: export KERNEL_SETUP = sysctl -w net.netfilter.nf_conntrack_max=2000
# Samba needs POSIX ACLs, which the machine's file system lacks.
test-lan: CASES = -skip Samba
test-firewalls: CASES = -run '^TestBesideAFirewall$$/ufw'
test-filter: export KERNEL_SETUP = modprobe -a br_netfilter ip_vs ip_vs_rr
bench-ovn: BENCHOVN = -exec $(IN_MACHINE) ./integration/cmd/benchovn -only paths,peers
bench-ovn: shipped

ifeq ($(filter qemu,$(MACHINE))$(KERNEL_SUITE),)
$(filter-out $(NEED_MODULES),$(BOTH_DATAPATHS)): shipped
test-ipv6 test-tenants: guest
test-overlay: CASES = $(if $(ON_KERNEL),-run '$(ON_KERNEL)')
else # QEMU is too slow for all cases
$(BOTH_DATAPATHS): kernel
ON_KERNEL  ?= ^Test(Overlay|Routing|OtherTunnels|SNAT[1-5]|FIP|SecurityGroups|AVMThatMovesKeepsItsConnections)$$
IPV6_CASES ?= dhclient|the switch answers|security|routing|load balancer|LAN
test-overlay: CASES = -run '$(ON_KERNEL)'
test-tenants test-router test-packets: CASES = -short
test-connections: PACKET_CASES = ^TestLB$$/^FLAT$$/^(client|long)
test-guest: export KERNEL_SETUP = modprobe tun
test-ipv6: CASES = -run '^TestIPv6$$/($(IPV6_CASES))/^(VXLAN and GENEVE on br-int|FLAT)$$'
endif

else ifeq ($(DATAPATH),userspace)
test-ipv6 test-tenants: guest
else
$(error DATAPATH must be userspace or kernel, not $(DATAPATH))
endif

.PHONY: kernel
kernel: root deps build
	@.ci/deps qemu-system-x86_64 modprobe

# Released names.
.PHONY: $(BOTH_DATAPATHS:=-kernel) bench-kernel
$(BOTH_DATAPATHS:=-kernel): %-kernel:
	@$(MAKE) --no-print-directory $* DATAPATH=kernel
bench-kernel: bench-conntrack

##@ Demos and benchmarks

.PHONY: demo
demo: root build ## Show real traffic in a lab (VERBOSE=1: every step; KEEP=1: wait, and serve the status page)
	@.ci/deps $(LAB)
	@$(GO) build -o bin/demo ./integration/cmd/demo # go run would turn Ctrl-C into an error
	@bin/demo -binary bin/kvnet $(if $(filter-out 0,$(VERBOSE)),-verbose) $(if $(filter-out 0,$(KEEP)),-keep -port $(or $(PORT),8181))

.PHONY: demo-cluster
demo-cluster: root build ## Kill the leader of three servers under traffic
	@.ci/deps $(LAB)
	@$(GO) run ./integration/cmd/democluster -binary bin/kvnet

.PHONY: demo-kubevirt
demo-kubevirt: root kubernetes build ## Apply deploy/examples and migrate a VM (needs micromamba)
	@$(GO) run ./integration/cmd/demokubevirt -binary bin/kvnet

.PHONY: bench
bench: build ## Run the benchmarks
	@[ "$$(id -u)" != 0 ] || .ci/deps $(LAB) # only root runs those with switches
	@$(GO) run ./integration/cmd/bench -binary bin/kvnet
	$(GO) test -run '^$$' -bench . -benchmem $(TESTFLAGS) $$(grep -rl --include='*_test.go' '^func Benchmark' . | xargs -rn1 dirname | sort -u)

.PHONY: bench-bandwidth
bench-bandwidth: root deps build ## Measure how close one TCP stream comes to its bandwidth limit
	$(GOTEST) -v ./integration/tenants -run '^TestRateOfOneTCPStream$$' -rates $(TESTFLAGS)

.PHONY: bench-vpn
bench-vpn: shipped ## Measure a download through a guest's WireGuard, with and without a leader, against v0.7.0
	@set -e; earlier=$$(GO='$(GO)' .ci/earlier v0.7.0); KVNET_EARLIER_BINARY=$$earlier OVS_DATAPATH=system \
		$(GOTEST) -exec $(IN_MACHINE) -timeout 0 -v ./integration/agent -run '^TestRateThroughAGuestsVPN$$' -vpn-download 3s $(TESTFLAGS)

.PHONY: bench-encryption
bench-encryption: shipped ## Measure a packet's time, a failover and a flood with encrypted tunnels
	@set -e; for clock in virtual real; do CLOCK=$$clock OVS_DATAPATH=system \
		$(GOTEST) -exec $(IN_MACHINE) -timeout 0 -v ./integration/agent -run '^TestEncryptionCost' -encryption-costs $(TESTFLAGS); done

STARVE ?= 10m

.PHONY: bench-overload
bench-overload: root deps build ## Measure slow disks, starved servers and a power failure (STARVE=10m)
	@.ci/deps strace
	$(GOTEST) -timeout 0 -v ./integration/faults -run 'OverloadFigures|LosesPower' -gossip-preset lan -starve $(STARVE) $(TESTFLAGS)

.PHONY: bench-conntrack
bench-conntrack: ## Measure what the kernel's conntrack costs a takeover and a new connection
	@$(MAKE) --no-print-directory test-agent DATAPATH=kernel MACHINE=qemu KERNEL_SETUP= CASES='-run ^TestCostOf -costs'

# The last commit without IPv6.
BASELINE ?= 348663c8

.PHONY: bench-ipv6
bench-ipv6: root deps build ## Compare IPv6 with IPv4, and IPv4 with an earlier kvnet (BASELINE=COMMIT)
	@set -e; earlier=$$(GO='$(GO)' .ci/earlier $(BASELINE)); \
		$(GO) run ./integration/cmd/benchovn -binary bin/kvnet -earlier "$$earlier" -only ipv6,earlier $(BENCHFLAGS)

.PHONY: bench-page
bench-page: root deps build ## Compare the cost of a port's page among 10,000 ports and among 100
	$(GOTEST) -v ./integration/tenants -run '^TestCostOfAPortsPage$$' -page-ports 10000 $(TESTFLAGS)

.PHONY: bench-policies
bench-policies: root deps build ## Compare the switch's CPU time with 64 firewall policies and with none
	$(GOTEST) -v ./integration/tenants -run '^TestCostOfPolicies$$' -policy-rounds 7 $(TESTFLAGS)

BENCHOVN := ./integration/cmd/benchovn

.PHONY: bench-ovn
bench-ovn: root deps build ## Compare with OVN on the same topology (BENCHFLAGS='-only paths', DATAPATH=kernel)
	@.ci/deps ovn-northd ovn-controller
	@$(GO) run $(BENCHOVN) -binary bin/kvnet $(BENCHFLAGS)
