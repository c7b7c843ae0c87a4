# What each target does stands in CONTRIBUTING.md.

GO          ?= go
FUZZTIME    ?= 1m
TESTFLAGS   ?=
VERSION     ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)

# The tests of these packages share the machine's processors with switches and
# servers that they start, so they run one package at a time.
INTEGRATION := ./integration/...
# Sources of the version control are not stamped: a clone that another user owns
# would not build. The version comes from VERSION.
GOBUILD     := $(GO) build -trimpath -buildvcs=false -ldflags '-X main.version=$(VERSION)'
LINT        := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0

.DEFAULT_GOAL := build

.PHONY: build
build:
	CGO_ENABLED=0 $(GOBUILD) -o bin/kvnet ./cmd/kvnet

# ARCH is the architecture of the machines that the image is for, as GOARCH has it.
ARCH        ?= $(shell $(GO) env GOARCH)

.PHONY: image
image:
	CGO_ENABLED=0 GOOS=linux GOARCH=$(ARCH) $(GOBUILD) -o bin/$(ARCH)/kvnet ./cmd/kvnet
	$(GO) run ./deploy/image -binary bin/$(ARCH)/kvnet -arch $(ARCH) -version '$(VERSION)' -out bin/kvnet-image-$(ARCH).tar

.PHONY: test
test: deps vet test-unit test-integration

.PHONY: deps
deps:
	@.ci/deps gcc ovs-vswitchd ip ping curl busybox

# The flags are those of build, so that both share what is compiled.
.PHONY: vet
vet:
	CGO_ENABLED=0 $(GO) vet -trimpath ./...

.PHONY: test-unit
test-unit:
	$(GO) test -race -timeout 15m $(TESTFLAGS) $$($(GO) list ./... | grep -v '/integration')

.PHONY: test-integration
test-integration: build
	@[ "$$(id -u)" = 0 ] || echo 'The packet, golden and wire tests make network namespaces and switches, which needs root: run make test as root.' >&2
	$(GO) test -race -p 1 -count 1 -timeout 25m $(TESTFLAGS) $(INTEGRATION)
	$(GO) test -race -count 1 -timeout 25m $(TESTFLAGS) ./integration/packets -run '^TestSNAT(2|7|11)$$' -inside VLAN
	$(GO) test -race -count 1 -timeout 25m $(TESTFLAGS) ./integration/packets -inside VXLAN \
		-run '^TestSNAT(1|5|6|11)$$|^TestLB$$/^FLAT$$/^(LB-11|client|long)|^TestLB18$$/^FLAT$$'

.PHONY: test-golden
test-golden: deps build
	KVNET_BINARY=$(CURDIR)/bin/kvnet $(GO) test -count 1 -timeout 30m ./integration/golden -variants $(TESTFLAGS)

# STATES is how many random states are traced, with 200 packets each.
STATES      ?= 27

.PHONY: test-trace
test-trace: deps
	CGO_ENABLED=0 $(GO) test -trimpath -count 1 -timeout 60m -v ./northbound/explain -states $(STATES) $(TESTFLAGS)

.PHONY: test-lb-minute
test-lb-minute: deps build
	$(GO) test -race -count 1 -timeout 30m -v ./integration/packets -run '^TestLB$$/.*/under_traffic' -updating 1m

# OVERLAYS are the types of tunnel networks that take the place of FLAT ones.
OVERLAYS    ?= VXLAN GRE GENEVE

.PHONY: test-overlay
test-overlay: deps build
	@[ "$$(id -u)" = 0 ] || { echo 'The packet tests make network namespaces and switches, which needs root: run make test-overlay as root.' >&2; exit 1; }
	@set -e; for type in $(OVERLAYS); do echo "== $$type"; \
		KVNET_BINARY=$(CURDIR)/bin/kvnet $(GO) test -count 1 -timeout 30m ./integration/packets \
			-run '^Test(Overlay|Routing|SNAT|LB|FIP|SecurityGroups)' -inside $$type $(TESTFLAGS); done

# ON_KERNEL are the packet tests that run on the datapath of a Linux kernel, in an emulated
# machine, which has no compiler.
ON_KERNEL   ?= ^Test(Overlay|Routing|OtherTunnels|SNAT[1-5]|FIP|SecurityGroups|AVMThatMovesKeepsItsConnections)$$

.PHONY: test-overlay-kernel
test-overlay-kernel: deps build
	@.ci/deps nft qemu-system-x86_64
	$(GO) test -c -o bin/packets.test ./integration/packets
	@set -e; for type in $(OVERLAYS); do echo "== $$type"; (cd integration/packets && OVS_DATAPATH=system KVNET_BINARY=$(CURDIR)/bin/kvnet \
		../kernel/run $(CURDIR)/bin/packets.test -test.v -test.timeout 3h -test.run '$(ON_KERNEL)' -inside $$type); done

# The server that both use runs on loopback, with data of its own.
LIVE := $(GO) run -buildvcs=false ./integration/api/live -binary bin/kvnet

# A real kube-apiserver. The first time it is built, which takes about ten minutes of CPU.
.PHONY: test-kubernetes
test-kubernetes: build
	@.ci/deps openssl
	integration/kubernetes/build
	KVNET_BINARY=$(CURDIR)/bin/kvnet $(GO) test -count 1 -timeout 30m -v ./integration/kubernetes -apiserver $(TESTFLAGS)

.PHONY: test-api
test-api: build
	@.ci/deps python3
	python3 -m venv integration/api/.venv
	integration/api/.venv/bin/pip install --quiet --requirement integration/api/requirements.txt
	$(LIVE) integration/api/run

.PHONY: test-ui
test-ui: build
	@.ci/deps chromium node npm
	cd integration/ui && npm ci --no-audit --no-fund
	$(LIVE) node --test integration/ui/page.test.mjs

.PHONY: demo
demo:
	@[ "$$(id -u)" = 0 ] || { echo 'The demo makes network namespaces and switches, which needs root: run make demo as root.' >&2; exit 1; }
	@.ci/deps ovs-vswitchd ip curl
	@$(MAKE) --no-print-directory build
	@$(GO) run -buildvcs=false ./integration/cmd/demo -binary bin/kvnet

.PHONY: demo-cluster
demo-cluster:
	@[ "$$(id -u)" = 0 ] || { echo 'The demo makes network namespaces and switches, which needs root: run make demo-cluster as root.' >&2; exit 1; }
	@.ci/deps ovs-vswitchd ip curl
	@$(MAKE) --no-print-directory build
	@$(GO) run -buildvcs=false ./integration/cmd/democluster -binary bin/kvnet

.PHONY: demo-kubevirt
demo-kubevirt:
	@[ "$$(id -u)" = 0 ] || { echo 'The demo makes network namespaces and switches, which needs root: run make demo-kubevirt as root.' >&2; exit 1; }
	@.ci/deps ovs-vswitchd ip openssl busybox
	@$(MAKE) --no-print-directory build
	@integration/kubernetes/build
	@$(GO) run -buildvcs=false ./integration/cmd/demokubevirt -binary bin/kvnet

# FAULTS are the cases to run, by an expression on their names; KILLS is how often
# the leader is killed for the figures.
FAULTS      ?= all
KILLS       ?= 5

# Servers that are worse than the shipped one on purpose: without generation ids, and
# with the store's leader where kvnet's leader is.
.PHONY: build-nogeneration build-together
build-nogeneration build-together: build-%:
	CGO_ENABLED=0 $(GOBUILD) -tags kvnet_$* -o bin/kvnet-$* ./cmd/kvnet

.PHONY: test-faults
test-faults: deps build build-nogeneration build-together
	@[ "$$(id -u)" = 0 ] || { echo 'The faults happen to network namespaces and switches, which needs root: run make test-faults as root.' >&2; exit 1; }
	@.ci/deps nft
	KVNET_BINARY=$(CURDIR)/bin/kvnet KVNET_NOGENERATION_BINARY=$(CURDIR)/bin/kvnet-nogeneration \
		KVNET_TOGETHER_BINARY=$(CURDIR)/bin/kvnet-together \
		$(GO) test -count 1 -timeout 60m -v ./integration/faults -faults '$(FAULTS)' -kills $(KILLS) $(TESTFLAGS)

# FROM is the tag or hash of the version that is upgraded; as shipped the first commit
# of issue 11.
FROM        ?= b14631c5cf3eb96c7adbca1d8ee53f5b6b1aad52

.PHONY: test-upgrade
test-upgrade: deps build
	@[ "$$(id -u)" = 0 ] || { echo 'The upgrade happens among network namespaces and switches, which needs root: run make test-upgrade as root.' >&2; exit 1; }
	@earlier=$$(GO='$(GO)' .ci/earlier '$(FROM)') && \
		KVNET_BINARY=$(CURDIR)/bin/kvnet KVNET_EARLIER_BINARY=$$earlier \
		$(GO) test -count 1 -timeout 60m -v ./integration/faults -run '^TestUpgrade$$' $(TESTFLAGS)

# The emulated machine has no network and no compiler, so that the tests are built before.
.PHONY: test-faults-kernel
test-faults-kernel: deps build
	@.ci/deps nft qemu-system-x86_64
	$(GO) test -c -o bin/faults.test ./integration/faults
	cd integration/faults && OVS_DATAPATH=system KVNET_BINARY=$(CURDIR)/bin/kvnet \
		../kernel/run $(CURDIR)/bin/faults.test -test.v -test.timeout 3h -faults '$(if $(filter-out all,$(FAULTS)),$(FAULTS),gateway: )'

# CONNECTIONS is how many are held on each way, BEFORE the last version whose rules did not
# keep them.
CONNECTIONS ?= 200
BEFORE      ?= 6fbbc27a8217270ca5ece71f14c512a600a0e1e8

.PHONY: test-connections
test-connections: deps build
	@[ "$$(id -u)" = 0 ] || { echo 'The connections pass network namespaces and switches, which needs root: run make test-connections as root.' >&2; exit 1; }
	@earlier=$$(GO='$(GO)' .ci/earlier '$(BEFORE)') && \
		KVNET_BINARY=$(CURDIR)/bin/kvnet KVNET_EARLIER_BINARY=$$earlier \
		$(GO) test -count 1 -timeout 2h -v ./integration/connections -connections $(CONNECTIONS) -crowd 1000 $(TESTFLAGS)

# The same connections with the rules of before, for comparison.
.PHONY: test-connections-before
test-connections-before: deps
	@earlier=$$(GO='$(GO)' .ci/earlier '$(BEFORE)') && KVNET_BINARY=$$earlier \
		$(GO) test -count 1 -timeout 2h -v ./integration/connections -run '^TestConnections$$' -connections $(CONNECTIONS) -crowd 1000 -print-only . $(TESTFLAGS)

.PHONY: test-connections-kernel
test-connections-kernel: deps build
	@.ci/deps qemu-system-x86_64
	$(GO) test -c -o bin/packets.test ./integration/packets
	cd integration/packets && OVS_DATAPATH=system KVNET_BINARY=$(CURDIR)/bin/kvnet \
		../kernel/run $(CURDIR)/bin/packets.test -test.v -test.timeout 3h -test.run '^TestLB$$/^FLAT$$/^(client|long)'
	$(GO) test -c -o bin/connections.test ./integration/connections
	@earlier=$$(GO='$(GO)' .ci/earlier '$(BEFORE)') && cd integration/connections && \
		OVS_DATAPATH=system KVNET_BINARY=$(CURDIR)/bin/kvnet KVNET_EARLIER_BINARY=$$earlier \
		../kernel/run $(CURDIR)/bin/connections.test -test.v -test.timeout 10h -connections $(CONNECTIONS) -crowd 1000 $(TESTFLAGS)

# DURATION is how long clients and faults go on.
DURATION    ?= 10m

.PHONY: test-linear
test-linear: deps build
	@[ "$$(id -u)" = 0 ] || { echo 'The servers run in network namespaces, which needs root: run make test-linear as root.' >&2; exit 1; }
	@.ci/deps nft
	KVNET_BINARY=$(CURDIR)/bin/kvnet $(GO) test -count 1 -timeout 0 -v ./integration/linear -run '^TestLinearizable$$' -linear $(DURATION) $(TESTFLAGS)

.PHONY: bench
bench: build
	@$(GO) run -buildvcs=false ./integration/cmd/bench -binary bin/kvnet
	$(GO) test -run '^$$' -bench . -benchmem $(TESTFLAGS) $$(grep -rl --include='*_test.go' '^func Benchmark' . | xargs -rn1 dirname | sort -u)

.PHONY: lint
lint:
	$(GO) run $(LINT) run ./...

.PHONY: generate
generate:
	$(GO) generate ./...

.PHONY: fuzz
fuzz:
	@set -e; grep -rho --include='*_test.go' -H '^func Fuzz[A-Za-z0-9_]*' . | sort | while IFS=: read -r file fuzz; do \
		echo "== $${fuzz#func } ($$(dirname "$$file"))"; \
		$(GO) test -run '^$$' -fuzz "^$${fuzz#func }$$" -fuzztime $(FUZZTIME) "$$(dirname "$$file")"; \
	done

.PHONY: clean
clean:
	rm -rf bin integration/api/.venv integration/ui/node_modules
