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
GOTEST   := KVNET_BINARY=$(CURDIR)/bin/kvnet $(GO) test -vet=off -count 1
RACETEST := CGO_ENABLED=1 KVNET_BINARY=$(CURDIR)/bin/kvnet-race $(GO) test -race -exec $(CURDIR)/.ci/race-exec -vet=off -count 1
# Runs a test binary in an emulated machine, on the kernel datapath. That machine has no compiler.
KERNEL   := OVS_DATAPATH=system KVNET_BINARY=$(CURDIR)/bin/kvnet $(CURDIR)/integration/kernel/run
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
	@.ci/deps $(LAB) dhclient gcc git keepalived mount openssl time

# The long cases boot guests in QEMU, one by PXE, and run DHCPv6 clients. Debian installs systemd-networkd disabled.
.PHONY: guest
guest:
	@.ci/deps dnsmasq ipxe radvd qemu-system-x86_64 systemd-networkd
	@integration/guest/build bin/guest

##@ Build

# The targets that help lists first.
EVERYDAY := build demo test-unit test lint generate test-long test-kubernetes image clean

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' -v everyday='$(EVERYDAY)' ' \
		/^##@/ {rest = rest "\n" substr($$0, 5) "\n"} \
		/^[a-z-]+:.*## / {line[$$1] = sprintf("  %-24s %s\n", $$1, $$2); if (!index(" " everyday " ", " " $$1 " ")) rest = rest line[$$1]} \
		END {print "Start here"; n = split(everyday, name, " "); for (i = 1; i <= n; i++) printf "%s", line[name[i]]; printf "%s", rest}' Makefile

.PHONY: build
build: ## Build the static binaries bin/kvnet and bin/kvnet-cni
	$(GOBUILD) -o bin/ $(COMMANDS)

ARCH  ?= $(shell $(GO) env GOARCH)
IMAGE ?= localhost/kvnet:latest
MAKEIMAGE = $(GO) run ./deploy/image -binary bin/$(ARCH)/kvnet -plugin bin/$(ARCH)/kvnet-cni -arch $(ARCH) -version '$(VERSION)' \
	-name '$(IMAGE)' -push=$(or $(PUSH),false)

.PHONY: image
image: ## Build reproducible container images in bin/, one with Open vSwitch (ARCH=arm64, IMAGE=name:tag, PUSH=1)
	GOOS=linux GOARCH=$(ARCH) $(GOBUILD) -o bin/$(ARCH)/ $(COMMANDS)
	$(MAKEIMAGE) -out bin/kvnet-image-$(ARCH).tar
	$(MAKEIMAGE) -out bin/kvnet-openvswitch-image-$(ARCH).tar -openvswitch deploy/image/openvswitch.lock $(if $(MIRROR),-mirror '$(MIRROR)') || \
		echo 'WARNING: the image with Open vSwitch is missing. Only the chart value openvswitch.enabled needs it.' >&2

PREFIX     ?= /usr/local
SYSCONFDIR ?= $(if $(filter /usr /usr/local,$(PREFIX)),,$(PREFIX))/etc
FILES       = DESTDIR='$(DESTDIR)' PREFIX='$(PREFIX)' SYSCONFDIR='$(SYSCONFDIR)' deploy/package/files

.PHONY: install uninstall
install: build ## Install kvnet, its systemd units and shell completion (PREFIX=/usr/local, DESTDIR)
	$(FILES) install bin/kvnet

uninstall: ## Remove what install has installed, except for the settings
	$(FILES) uninstall

.PHONY: package
package: build ## Build a .deb and an .rpm in bin/ (ARCH=arm64)
	GOOS=linux GOARCH=$(ARCH) $(GOBUILD) -o bin/$(ARCH)/ $(COMMANDS)
	GO='$(GO)' deploy/package/build $(ARCH)

.PHONY: build-race
build-race: deps
	CGO_ENABLED=1 $(GO) build -race -ldflags '-s -w' -o bin/kvnet-race ./cmd/kvnet

# Servers with a deliberate weakness, for the fault tests: one sends no generation ids, the other
# keeps etcd's leader on kvnet's leader.
.PHONY: build-nogeneration build-together
build-nogeneration build-together: build-%:
	$(GOBUILD) -tags nomsgpack,kvnet_$* -o bin/kvnet-$* ./cmd/kvnet

.PHONY: generate
generate: ## Regenerate API descriptions, CRDs and the manual's reference
	$(GO) generate ./...
	$(GO) test -vet=off ./internal/doctest ./cmd/kvnet -run '^TestGenerated' -update

.PHONY: clean
clean: ## Remove what the targets built
	rm -rf bin integration/api/.venv integration/ui/node_modules

##@ Test (TESTFLAGS go to go test)

# Most tests wait more than they compute, so more of them run at once than there are processors.
PARALLEL ?= -p 2 -parallel 4
SHORT    := -short
# The race detector slows these packages most, so only test-long runs them with it.
HEAVY     := ^kvnet/(cluster/(store|gossip)|cmd/kvnet|handlers|integration/(bench|changes|commands|tenants)|northbound/(cli|rest|explain)|southbound/trace)$$
HEAVYTEST := $(GOTEST)

.PHONY: test
test: root test-unit test-integration ## Run unit, wire, golden, packet and compatibility tests

# Fewer collections save time in the compiler, the linker and the tests.
test-unit test-integration vet: export GOGC ?= 400

.PHONY: test-unit
test-unit: build-race ## Run the part of test that is outside integration/
	$(RACETEST) $(SHORT) $(PARALLEL) -timeout 30m $(TESTFLAGS) $$($(GO) list ./... | grep -vE '/integration|$(HEAVY)'); first=$$?; \
	$(HEAVYTEST) $(SHORT) $(PARALLEL) -timeout 30m $(TESTFLAGS) $$($(GO) list ./... | grep -v /integration | grep -E '$(HEAVY)') && exit $$first

# packets takes longest, so it starts first. The three servers of faults get the machine to themselves.
.PHONY: test-integration
test-integration: root build build-race ## Run the part of test that is in integration/
	$(RACETEST) $(SHORT) $(PARALLEL) -timeout 60m $(TESTFLAGS) ./integration/packets \
		$$($(GO) list ./integration/... | grep -vE '/(packets|faults)$$|$(HEAVY)'); status=$$?; \
	$(HEAVYTEST) $(SHORT) $(PARALLEL) -timeout 60m $(TESTFLAGS) $$($(GO) list ./integration/... | grep -E '$(HEAVY)') || status=$$?; \
	$(RACETEST) $(SHORT) -timeout 30m $(TESTFLAGS) ./integration/faults && exit $$status

TARGETS ?= demo test

# .ci/bare describes SUITE, MIRROR, COLD and KEEP_ROOT. Other variables reach the make in the root.
.PHONY: test-bare
test-bare: root ## Run demo and test in a new minimal Debian (SUITE=trixie, TARGETS=demo)
	@GO='$(GO)' exec .ci/bare make --keep-going GO=go $(TARGETS)

.PHONY: test-long
test-long: SHORT :=
test-long: HEAVYTEST := $(RACETEST)
test-long: PARALLEL := -p 1 -parallel 3
test-long: root guest vet test ## Run vet, and test with all cases and repetitions

.PHONY: vet
vet: ## Run go vet
	$(GO) vet ./...

.PHONY: lint
lint: vet ## Run vet, golangci-lint on new code, and the import rules
	.ci/lint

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

FRAMES ?= 50000

.PHONY: test-isolation
test-isolation: root deps build ## Compare where random frames arrive with an oracle (FRAMES=50000)
	$(GOTEST) -timeout 60m -v ./integration/isolation -frames $(FRAMES) $(TESTFLAGS)

CHANGES ?= 500
SEEDS   ?= 1,2,3

.PHONY: test-changes
test-changes: root deps build ## Make random changes under running guests and flows (CHANGES=500, SEEDS=1,2,3)
	$(GOTEST) -timeout 60m -v -parallel 3 ./integration/changes -changes $(CHANGES) -seed $(SEEDS) $(TESTFLAGS)

STATES ?= 27

.PHONY: test-trace
test-trace: deps ## Compare kvnet trace with ofproto/trace (STATES=27)
	$(GOTEST) -timeout 60m -v ./northbound/explain -states $(STATES) $(TESTFLAGS)

.PHONY: test-lb-minute
test-lb-minute: root build-race ## Update load balancers under traffic for a minute
	$(RACETEST) -timeout 30m -v ./integration/packets -run '^TestLB$$/.*/under_traffic' -updating 1m

OVERLAYS ?= VXLAN GRE GENEVE

.PHONY: test-overlay
test-overlay: root deps build ## Run the packet tests on tunnel networks (OVERLAYS=GRE)
	@set -e; for type in $(OVERLAYS); do echo "== $$type"; \
		$(GOTEST) -timeout 30m ./integration/packets -run '^Test(Overlay|Routing|SNAT|LB|FIP|SecurityGroups)' -inside $$type $(TESTFLAGS); done

.PHONY: test-tenants
test-tenants: root deps guest build ## Run all cases of tenant networks, with keepalived
	$(GOTEST) -timeout 60m -v -parallel 1 ./integration/tenants -skip '^TestRouter' $(TESTFLAGS)

.PHONY: test-router
test-router: root deps build ## Run all cases of routers: TTL, MTU, static routes, FTP
	$(GOTEST) -timeout 30m -v -parallel 1 ./integration/tenants -run '^TestRouter' $(TESTFLAGS)

FAULTS ?= all
KILLS  ?= 5

.PHONY: test-faults
test-faults: root deps build build-nogeneration build-together ## Kill, pause and partition servers and switches (FAULTS=regexp)
	@.ci/deps strace
	KVNET_NOGENERATION_BINARY=$(CURDIR)/bin/kvnet-nogeneration KVNET_TOGETHER_BINARY=$(CURDIR)/bin/kvnet-together \
		$(GOTEST) -timeout 60m -v ./integration/faults -faults '$(FAULTS)' -kills $(KILLS) $(TESTFLAGS)

# BEFORE is the version that is upgraded while the connections are held.
CONNECTIONS ?= 200
BEFORE      ?= $(lastword $(RELEASES))

.PHONY: test-connections
test-connections: root deps build ## Hold TCP connections through failovers (CONNECTIONS=200)
	@earlier=$$(GO='$(GO)' .ci/earlier '$(BEFORE)') && KVNET_EARLIER_BINARY=$$earlier \
		$(GOTEST) -timeout 2h -v ./integration/connections -connections $(CONNECTIONS) -crowd 1000 $(TESTFLAGS) && \
		KVNET_EARLIER_BINARY=$$earlier $(GOTEST) -v ./integration/packets -run 'SurvivesAnUpgrade'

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
	$(GOTEST) -timeout 60m -v ./integration/kubernetes -apiserver $(TESTFLAGS)

.PHONY: kubelets
kubelets: root deps image
	@.ci/deps iptables qemu-system-x86_64 ssh sshd
	@integration/kubernetes/build nodes

# The last release without the chart. A test moves its deploy/base to the chart.
BEFORE_CHART := 5e669ac

# The releases' manifests are unpacked without Go files, which ./... would take for packages of this module.
.PHONY: test-kubelets
test-kubelets: kubelets ## Test the Helm chart under real kubelets
	earlier=$$(GO='$(GO)' .ci/earlier $(BEFORE_CHART)) && \
		$(GO) run ./deploy/image -binary $$earlier -arch $(ARCH) -name localhost/kvnet:earlier -out bin/kvnet-image-earlier.tar
	git -c safe.directory='$(CURDIR)' archive --prefix earlier/ $(BEFORE_CHART) deploy | tar -x -C bin --exclude '*.go'
	last=$$(GO='$(GO)' .ci/earlier $(lastword $(RELEASES))) && \
		$(GO) run ./deploy/image -binary $$last -arch $(ARCH) -name localhost/kvnet:released -out bin/kvnet-image-released.tar
	git -c safe.directory='$(CURDIR)' archive --prefix released/ $$(awk '/^[0-9a-f]/ {last = $$1} END {print last}' integration/compat/releases.txt) deploy | tar -x -C bin --exclude '*.go'
	$(GOTEST) -timeout 90m -v ./integration/kubernetes/kubelets -kubelets $(TESTFLAGS)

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

##@ On the kernel datapath (QEMU without KVM, slow)

.PHONY: kernel
kernel: root deps build
	@.ci/deps qemu-system-x86_64 modprobe
	$(GO) test -vet=off -c -o bin/ ./integration/packets ./integration/faults ./integration/connections ./integration/tenants ./integration/agent

ON_KERNEL ?= ^Test(Overlay|Routing|OtherTunnels|SNAT[1-5]|FIP|SecurityGroups|AVMThatMovesKeepsItsConnections)$$

.PHONY: test-overlay-kernel
test-overlay-kernel: kernel ## Run a part of test-overlay (ON_KERNEL=regexp)
	@set -e; cd integration/packets; for type in $(OVERLAYS); do echo "== $$type"; \
		$(KERNEL) $(CURDIR)/bin/packets.test -test.v -test.parallel 1 -test.timeout 3h -test.run '$(ON_KERNEL)' -inside $$type; done

.PHONY: test-tenants-kernel
test-tenants-kernel: kernel ## Run the short cases of test-tenants
	cd integration/tenants && $(KERNEL) $(CURDIR)/bin/tenants.test -test.v -test.short -test.parallel 1 -test.timeout 3h -test.skip '^TestRouter' $(TESTFLAGS)

.PHONY: test-guest-kernel
test-guest-kernel: kernel guest ## Migrate a QEMU guest that is a client and a member of load balancers
	cd integration/tenants && $(KERNEL) sh -ec 'modprobe tun; exec "$$@"' - \
		$(CURDIR)/bin/tenants.test -test.v -test.timeout 3h -test.run '^TestBalancedGuestMigrates$$' $(TESTFLAGS)

.PHONY: test-router-kernel
test-router-kernel: kernel ## Run the short cases of test-router
	cd integration/tenants && $(KERNEL) $(CURDIR)/bin/tenants.test -test.v -test.short -test.timeout 3h -test.run '^TestRouter' $(TESTFLAGS)

IPV6_CASES ?= dhclient|the switch answers|security|routing|load balancer|LAN

.PHONY: test-ipv6-kernel
test-ipv6-kernel: kernel ## Run a case of each IPv6 feature, in one layout (IPV6_CASES=regexp)
	cd integration/tenants && $(KERNEL) $(CURDIR)/bin/tenants.test -test.v -test.timeout 3h \
		-test.run '^TestIPv6$$/($(IPV6_CASES))/^(VXLAN and GENEVE on br-int|FLAT)$$' $(TESTFLAGS)

.PHONY: test-agent-kernel
test-agent-kernel: kernel ## Run the agent's tests of tunnel filter, conntrack limits, uplinks, node egress, switch restarts and cleanup
	cd integration/agent && $(KERNEL) sh -ec 'sysctl -w net.netfilter.nf_conntrack_max=2000; exec "$$@"' - \
		$(CURDIR)/bin/agent.test -test.v -test.parallel 1 -test.timeout 3h -test.run 'Tunnel|Conntrack|Cleanup|Uplink|Egress|Switch' $(TESTFLAGS)

.PHONY: test-filter-kernel
test-filter-kernel: kernel ## Test the tunnel filter with IPVS and br_netfilter, also on Linux 5.10
	@.ci/deps ipvsadm
	cd integration/agent && for suite in '' bullseye; do KERNEL_SUITE=$$suite $(KERNEL) sh -ec 'modprobe -a br_netfilter ip_vs ip_vs_rr; exec "$$@"' - \
		$(CURDIR)/bin/agent.test -test.v -test.parallel 1 -test.timeout 3h -test.run '^TestFilter' $(TESTFLAGS) || exit; done

.PHONY: bench-kernel
bench-kernel: kernel ## Measure what conntrack costs a takeover and a new connection
	cd integration/agent && $(KERNEL) $(CURDIR)/bin/agent.test -test.v -test.timeout 3h -test.run '^TestCostOf' -costs $(TESTFLAGS)

.PHONY: test-faults-kernel
test-faults-kernel: kernel ## Run the gateway cases of test-faults
	cd integration/faults && $(KERNEL) $(CURDIR)/bin/faults.test -test.v -test.parallel 1 -test.timeout 3h \
		-faults '$(if $(filter-out all,$(FAULTS)),$(FAULTS),gateway: )'

.PHONY: test-connections-kernel
test-connections-kernel: kernel ## Run test-connections
	cd integration/packets && $(KERNEL) $(CURDIR)/bin/packets.test -test.v -test.parallel 1 -test.timeout 3h -test.run '^TestLB$$/^FLAT$$/^(client|long)'
	@earlier=$$(GO='$(GO)' .ci/earlier '$(BEFORE)') && cd integration/connections && KVNET_EARLIER_BINARY=$$earlier \
		$(KERNEL) $(CURDIR)/bin/connections.test -test.v -test.parallel 1 -test.timeout 10h -connections $(CONNECTIONS) -crowd 1000 $(TESTFLAGS)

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

# The last commit without IPv6.
BASELINE ?= 348663c8

.PHONY: bench-ipv6
bench-ipv6: root deps build ## Compare IPv6 with IPv4, and IPv4 with an earlier kvnet (BASELINE=COMMIT)
	@set -e; earlier=$$(GO='$(GO)' .ci/earlier $(BASELINE)); \
		$(GO) run ./integration/cmd/benchovn -binary bin/kvnet -earlier "$$earlier" -only ipv6,earlier $(BENCHFLAGS)

.PHONY: bench-page
bench-page: root deps build ## Compare the cost of a port's page among 10,000 ports and among 100
	$(GOTEST) -v ./integration/tenants -run '^TestCostOfAPortsPage$$' -page-ports 10000 $(TESTFLAGS)

.PHONY: bench-ovn
bench-ovn: root deps build ## Compare with OVN on the same topology (BENCHFLAGS='-only paths')
	@.ci/deps ovn-northd ovn-controller
	@$(GO) run ./integration/cmd/benchovn -binary bin/kvnet $(BENCHFLAGS)
