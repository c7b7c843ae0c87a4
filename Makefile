# `make help` lists the targets: it prints the comments that start with ## and ##@.

GO        ?= go
TESTFLAGS ?=
VERSION   ?= $(shell .ci/version)

# Every go command gets the same flags, so that all share one build cache. nomsgpack drops a codec
# of gin that kvnet does not use. Stamping from git fails in a clone that another user owns.
export GOFLAGS := $(shell $(GO) env GOFLAGS 2>/dev/null || true) -trimpath -buildvcs=false -tags=nomsgpack
export CGO_ENABLED := 0
# Without this, every program built with -race sleeps for a second when it exits.
export GORACE ?= atexit_sleep_ms=0
# The seed of the property tests.
export RAPID_SEED ?= 1

GOBUILD  := $(GO) build -ldflags '-s -w -X main.version=$(VERSION)'
COMMANDS := ./cmd/kvnet ./cmd/kvnet-cni

.DEFAULT_GOAL := build
# Two suites at once would compete for the processors.
.NOTPARALLEL:

.PHONY: go root lab-deps deps
go root: export GOALS = $(strip $(MAKECMDGOALS) $(MAKEOVERRIDES))
go:
	@GO='$(GO)' .ci/preflight go

root: go
	@.ci/preflight lab

# The programs that labs and demos run. Check a new target with: .ci/bare make NAME
LAB := ovs-vswitchd ovs-ofctl ip sysctl ping nft busybox curl

lab-deps:
	@.ci/deps $(LAB)

deps:
	@.ci/deps $(LAB) conntrack dhclient dig frr git iptables-nft jq keepalived mount openssl time wg
	@integration/guest/frr bin/frr

##@ Build

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^##@/ {print separator substr($$0, 5); separator = "\n"} /^[a-z0-9-]+:.*## / {printf "  %-18s %s\n", $$1, $$2}' Makefile

.PHONY: build
build: go ## Build the static binaries bin/kvnet and bin/kvnet-cni
	@.ci/preflight bin
	$(GOBUILD) -o bin/ $(COMMANDS)

.PHONY: run
run: build ## Serve REST and Swagger UI on loopback, with the data in bin/data (PORT=8181)
	@exec .ci/serve bin/kvnet bin/data '$(or $(PORT),8181)'

# A pushed tag serves both architectures, unless ARCH names one.
PUSHED_ARCHES := $(or $(ARCH),amd64 arm64)
IMAGE_ARCHES  := $(if $(filter-out 0 false,$(PUSH)),$(PUSHED_ARCHES),$(or $(ARCH),$(shell $(GO) env GOARCH 2>/dev/null || true)))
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
image: go ## Build reproducible container images in bin/, one with Open vSwitch (ARCH=arm64, IMAGE=name:tag, PUSH=1)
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

.PHONY: generate
generate: go ## Regenerate API descriptions, CRDs and the manual's reference
	$(GO) generate ./...
	$(GO) test -vet=off ./internal/test/doctest ./internal/test/rulefields ./cmd/kvnet ./northbound/diagnosis -run '^TestGenerated' -update

.PHONY: clean
clean: ## Remove what the targets built, and the data of make run
	rm -rf bin integration/api/.venv integration/ui/node_modules

##@ Test (PACKAGES=./handlers/... and TESTFLAGS='-run NAME' choose a part; see docs/develop/testing.md)

# Most tests wait more than they compute, so more of them run at once than there are processors. The race detector
# uses up that slack. ALONE is for the tests that assert a loss or a deadline, and PARALLEL for the others.
RACE     ?= 0
PARALLEL ?= -p $(if $(filter-out 0,$(RACE)),3,5) -parallel 3
ALONE    ?= $(if $(filter-out 0,$(RACE)),-p 1 -parallel 1,-p 2 -parallel 2)
# Fewer collections save time in the compiler, the linker and the tests.
TEST      = GOGC=$${GOGC:-400} GO='$(GO)' RACE='$(RACE)' PARALLEL='$(PARALLEL)' ALONE='$(ALONE)' .ci/test
# Takes a pattern of packages, and an expression for those to leave out.
except    = $$($(GO) list -find $(1) | grep -vE '^kvnet/$(2)')

.PHONY: test-unit
test-unit: go ## Run the tests that need only Go
	@$(TEST) unit "$(or $(PACKAGES),$(call except,./...,integration))" -short $(TESTFLAGS)

# These take longer than all other labs together.
CASE_TABLES := integration/(tenants|agent|packets)$$

.PHONY: test
test: root deps ## Run those and the quick tests with real switches (PACKAGES=./...: all that CI runs; RACE=1)
	@$(TEST) all "$(or $(PACKAGES),$(call except,./...,$(CASE_TABLES)))" -short $(TESTFLAGS)
	@$(if $(PACKAGES),,echo 'That left out integration/tenants, agent and packets. After a change to rules or to the agent, run: make test PACKAGES=./...')

# The longest package comes first.
SHIPPED_PACKAGES := $(addprefix ./integration/,tenants agent packets isolation changes lan) ./handlers/securitygroup \
	./agent/duties/encryption ./agent/host/uplink
# Debian's own releases mishandle fragments in userspace, so these run on the image's userspace datapath too.
FRAGMENT_TESTS := FragmentsStayWithTheirTenant ClientsThatStopReading

.PHONY: test-shipped
test-shipped: deps shipped ## Run the short packet tests on the image's Open vSwitch and the kernel datapath
	@$(TEST) shipped '$(or $(PACKAGES),$(SHIPPED_PACKAGES))' -short -timeout 10h $(TESTFLAGS)
	@$(if $(PACKAGES)$(TESTFLAGS),,OVS_DATAPATH=netdev $(TEST) shipped './integration/tenants ./integration/agent' -short $(call select,$(FRAGMENT_TESTS)))

.PHONY: test-long
test-long: root ## Run each test that has not passed with the current inputs, the stalest first, for hours (FOR=30m)
	@$(MAKE) --no-print-directory $(if $(TESTFLAGS)$(filter kernel,$(DATAPATH)),long-selected,long-recorded)

.PHONY: test-release
test-release: root ## Test under kubelets, in QEMU, the packages, a browser and a bare Debian (PARTS=browser)
	$(if $(PACKAGES),$(error Each part of $@ has its own packages. Choose tests with PARTS and TESTFLAGS))
	@.ci/parts $(RELEASE_PARTS)

ifneq ($(filter test test-unit test-shipped test-long,$(MAKECMDGOALS)),)
# A part that calls one of these inherits PARTS.
$(if $(and $(PARTS),$(filter 0,$(MAKELEVEL))),$(error Only test-release has PARTS))
$(if $(and $(filter kernel,$(DATAPATH)),$(filter test test-unit,$(MAKECMDGOALS))),$(error For the kernel datapath, run make test-shipped))
endif

include .ci/suites.mk

##@ Check

.PHONY: vet
vet: go ## Run go vet
	GOGC=$${GOGC:-400} $(GO) vet ./...

.PHONY: lint lint-scripts
lint: lint-scripts vet ## Run lint-scripts, vet, golangci-lint on new code, and the import rules
	.ci/lint

lint-scripts: ## Lint the new shell, Python and JavaScript files
	.ci/lint-scripts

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
	@seed=$$(date +%s); echo "== RAPID_SEED=$$seed"; RAPID_SEED=$$seed $(GO) test -vet=off -count 1 -timeout 60m -skip '^Test(Faults|Linearizable|Upgrade)$$' \
		$$(grep -rlE --include='*_test.go' 'pgregory.net/rapid|internal/test/testseed' . | xargs -rn1 dirname | sort -u)
	@set -e; grep -rho --include='*_test.go' -H '^func Fuzz[A-Za-z0-9_]*' . | sort | while IFS=: read -r file fuzz; do \
		echo "== $${fuzz#func } ($$(dirname "$$file"))"; \
		$(GO) test -run '^$$' -fuzz "^$${fuzz#func }$$" -fuzztime $(FUZZTIME) "$$(dirname "$$file")"; \
	done

##@ Demos and benchmarks

.PHONY: demo
demo: root lab-deps build ## Show real traffic in a lab (VERBOSE=1: every step; KEEP=1: wait, and serve REST and the status page)
	@$(GO) build -o bin/demo ./integration/cmd/demo # go run would turn Ctrl-C into an error
	@bin/demo -binary bin/kvnet $(if $(filter-out 0,$(VERBOSE)),-verbose) $(if $(filter-out 0,$(KEEP)),-keep -port $(or $(PORT),8181))

.PHONY: demo-cluster
demo-cluster: root lab-deps build ## Kill the leader of three servers under traffic
	@$(GO) run ./integration/cmd/democluster -binary bin/kvnet

.PHONY: demo-kubevirt
demo-kubevirt: root kubernetes build ## Apply deploy/examples and migrate a VM (needs micromamba)
	@$(GO) run ./integration/cmd/demokubevirt -binary bin/kvnet

.PHONY: picture
picture: browser ## Retake the README's picture of the status page
	$(UILAB) node integration/ui/picture.mjs docs/images/status-page.png

.PHONY: bench
bench: build ## Run the benchmarks
	@[ "$$(id -u)" != 0 ] || .ci/deps $(LAB) # only root runs those with switches
	@$(GO) run ./integration/cmd/bench -binary bin/kvnet
	$(GO) test -run '^$$' -bench . -benchmem $(TESTFLAGS) $$(grep -rl --include='*_test.go' --exclude-dir=integration '^func Benchmark' . | xargs -rn1 dirname | sort -u)

# Takes packages and the names of their benchmarks, each of which runs once in a lab. DATAPATH=kernel puts it on the shipped stack.
LAB_BENCH = KVNET_TEST_MODE=all KVNET_BINARY=$(CURDIR)/bin/kvnet $(GO) test -vet=off -v -timeout 0 $(IN_MACHINE) $(1) -run '^$$' -benchtime 1x -bench '$(2)' $(TESTFLAGS)
IN_MACHINE = $(if $(filter kernel,$(DATAPATH)),-exec 'env OVS_DATAPATH=system $(CURDIR)/integration/kernel/run')
bench-vpn bench-encryption bench-conntrack: DATAPATH := kernel

.PHONY: bench-lab
bench-lab: root deps build $(if $(NEEDS_APISERVER),kubernetes) ## Run one lab's benchmark (PACKAGES=./integration/faults BENCH=FailOver)
	$(if $(and $(PACKAGES),$(BENCH)),,$(error Name PACKAGES and BENCH, as docs/develop/benchmarks.md does))
	$(call LAB_BENCH,$(PACKAGES),$(BENCH)) $(if $(NEEDS_APISERVER),-apiserver)

.PHONY: bench-bandwidth
bench-bandwidth: root deps build ## Measure how close one TCP stream comes to its bandwidth limit
	$(call LAB_BENCH,./integration/tenants,RateOfOneTCPStream)

.PHONY: bench-vpn
bench-vpn: deps shipped build ## Measure a download through a guest's WireGuard, with and without a leader
	$(call LAB_BENCH,./integration/agent,RateThroughAGuestsVPN)

.PHONY: bench-encryption
bench-encryption: deps shipped build ## Measure a packet's time, a failover and a flood with encrypted tunnels
	@set -e; for clock in virtual real; do CLOCK=$$clock \
		$(call LAB_BENCH,./integration/agent,Encrypted); done

STARVE ?= 10m

.PHONY: bench-overload
bench-overload: root deps build ## Measure slow disks, starved servers and a power failure (STARVE=10m)
	@.ci/deps strace
	$(call LAB_BENCH,./integration/faults,Overload) -run LosesPower -gossip-preset lan -starve $(STARVE)

.PHONY: bench-conntrack
bench-conntrack: qemu build ## Measure what the kernel's conntrack costs a takeover and a new connection
	@MACHINE=qemu GOTMPDIR=$(CURDIR)/bin $(call LAB_BENCH,./integration/agent,Conntrack)

BASELINE ?= last

.PHONY: bench-ipv6
bench-ipv6: root deps build ## Compare IPv6 with IPv4, and IPv4 with the last release (BASELINE=COMMIT)
	@set -e; earlier=$$(GO='$(GO)' .ci/earlier $(BASELINE)); \
		$(GO) run ./integration/cmd/benchovn -binary bin/kvnet -earlier "$$earlier" -only ipv6,earlier $(BENCHFLAGS)

.PHONY: bench-interfaces
bench-interfaces: root deps build ## Compare the cost of each route, command and page in a usual and a large site (OPERATIONS=REGEXP)
	@$(GO) run ./integration/cmd/bench -binary bin/kvnet -only x -operations '$(OPERATIONS)' $(BENCHFLAGS)

.PHONY: bench-page
bench-page: root deps build ## Compare the cost of a port's page among 10,000 ports and among 100
	$(call LAB_BENCH,./integration/tenants,PortPage)

.PHONY: bench-policies
bench-policies: root deps build ## Compare the switch's CPU time with 64 firewall policies and with none
	$(call LAB_BENCH,./integration/tenants,Policies)

KERNEL_MEASURES := paths,peers,distributed,stateless

.PHONY: bench-ovn
bench-ovn: root lab-deps $(if $(IN_MACHINE),shipped) build ## Compare with OVN on the same topology (BENCHFLAGS='-only paths', DATAPATH=kernel)
	@.ci/deps ovn-northd ovn-controller
	@CLOCK=real $(GO) run $(IN_MACHINE) ./integration/cmd/benchovn $(if $(IN_MACHINE),-only $(KERNEL_MEASURES)) -binary bin/kvnet $(BENCHFLAGS)
