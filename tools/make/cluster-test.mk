##@ Long tests of real clusters

.PHONY: e2e-tools crash-loop disaster netns small test-upgrade test-kubernetes test-browser test-browser-smoke

e2e-tools: have-e2e
	+@$(BUILD) e2e-bin

crash-loop: ROUNDS := 100
crash-loop: NODES  := 3
crash-loop: SEED   := 1
crash-loop: e2e-tools ## kill all members at once under load: ROUNDS=100 NODES=3
	@HOLDFAST_BUILD=$(B) tests/e2e/crash_loop.py $(ROUNDS) $(NODES) $(SEED)

disaster: e2e-tools ## lose a disk, a site and all disks under load, and recover: MEGABYTES=10
	@HOLDFAST_BUILD=$(B) tests/e2e/healing.py $(MEGABYTES)
	@HOLDFAST_BUILD=$(B) tests/e2e/disaster.py

netns: ETCD := $(wildcard build/peers/etcd)
netns: jepsen-bin ## measure service with a dead or degraded member: T=NAME ETCD=PROGRAM; or lose zones: ZONES=aabbc
	@HOLDFAST_BUILD=$(B) $(if $(ZONES),jepsen/scenarios --zones $(ZONES),jepsen/availability $(ETCD:%=--etcd %)) $(T)

small: e2e-tools ## end-to-end tests on one core with little memory and disk: T=test_watch.py
	@HOLDFAST_BUILD=$(B) tools/make/small env $(PYTEST) tests/e2e/$(T)

test-upgrade: e2e-tools ## rolling upgrade, rollback and upgrade again, under load
	@$(PYTEST) tests/e2e/test_upgrade.py

test-kubernetes: have-test-kubernetes image ## the Helm chart and kubeadm, on real Kubernetes nodes; needs root: T=FILE
	+@$(BUILD) binaries
	@PYTHONPATH=tests $(PYTHON) -B -c 'from harness import s3; s3.build()'
	@HOLDFAST_BUILD=$(B) tests/kubernetes/run tests/kubernetes/$(T)

test-browser: have-test-browser ## the console and the example forum in headless Chromium: T=FILE
	+@$(BUILD) e2e-bin
	@$(PYTEST) tests/browser/$(T)

test-browser-smoke: have-test-browser ## the part of those that .ci/run runs
	+@$(BUILD) binaries
	@$(PYTEST) -m smoke tests/browser

# ---- jepsen/README.md ----

.PHONY: jepsen jepsen-bin $(addprefix jepsen-,trials rehearsal etcd upgrade operator mutants)

JEPSEN_GO := $(addprefix $(B)/jepsen/,porcupine load-go)
$(JEPSEN_GO): $(B)/jepsen/%: $(wildcard jepsen/porcupine/* jepsen/load-go/*)
	@mkdir -p $(@D)
	$(Q)cd jepsen/$* && export CGO_ENABLED=0 GOTOOLCHAIN=local GOFLAGS=-mod=readonly && \
		go test . >/dev/null && go build -trimpath -o $(abspath $@) .

jepsen-bin: e2e-tools
	+@$(BUILD) $(JEPSEN_GO)

JEPSEN_RUN = HOLDFAST_BUILD=$(B) jepsen/run --seed $(or $(SEED),1) --faults '$(FAULTS)' \
	--workloads '$(WORKLOADS)' --minutes $(if $(HOURS),$$((60 * $(HOURS))),10) $(if $(WAN),--wan)

# FAULTS= and WORKLOADS= select among those of a trial.
jepsen: jepsen-$(or $(MODE),trials) ## faults on real clusters: HOURS= WAN=1 MODE=rehearsal, etcd, upgrade, operator, mutants

jepsen-trials: jepsen-bin
	@$(JEPSEN_RUN)

# An old and busy cluster goes through the manual's procedures; needs root: HOURS=2 RELEASE=DIRECTORY.
jepsen-rehearsal: HOURS := 2
jepsen-rehearsal: have-rehearsal jepsen-bin
	@HOLDFAST_BUILD=$(B) jepsen/rehearse --minutes $$((60 * $(HOURS))) $(RELEASE:%=--release %)

# The trials with etcd, as a control.
jepsen-etcd: jepsen-bin peers
	@$(JEPSEN_RUN) --etcd build/peers/etcd

# The trials with members of two versions.
jepsen-upgrade: jepsen-bin
	@$(JEPSEN_RUN) --next $(B)/next/holdfastd

# A random operator on three sites; a minute per run: RUNS= SEED=.
jepsen-operator: e2e-tools
	@HOLDFAST_BUILD=$(B) jepsen/operate --seed $(or $(SEED),1) --runs $(or $(RUNS),6)

# Check that these tests catch deliberate defects; half an hour.
jepsen-mutants: have-e2e
	@tests/mutants/run --jepsen

##@ Conformance (docs/internals/testing.md)

SUITES := common cli clients failover gateway metrics operation compatibility fuzz patroni vitess kubernetes \
	runaways apiserver recipes programs deployers swap age stores tls h2spec
.PHONY: peers compatibility conformance $(SUITES:%=conformance-%)

peers: ## build etcd 3.7 and its tools into build/peers
	@tests/interop/build build/peers

compatibility: all ## regenerate the page that lists flags, methods, metrics and commands
	@tests/interop/compatibility/table --build $(B)

conformance: have-conformance all ## test with other projects' suites and clients: all, or SUITE=common
	+@$(MAKE) --no-print-directory -j1 $(addprefix conformance-,$(or $(SUITE),$(SUITES)))

conformance-common:
	@tests/interop/build build/peers tests
	@tests/interop/common/run $(B)/holdfastd $(if $(PATTERN),--pattern '$(PATTERN)')

conformance-cli: peers
	@tests/interop/cli/run $(B)/holdfastctl

conformance-clients:
	@tests/interop/clients/run $(B)/holdfastd $(if $(PATTERN),--pattern '$(PATTERN)')

conformance-failover:
	@$(PYTEST) tests/interop/failover

conformance-recipes:
	@$(PYTEST) tests/interop/recipes

conformance-gateway: peers
	@tests/interop/gateway/run $(B)/holdfastd

conformance-metrics: peers
	@tests/interop/metrics/run $(B)/holdfastd

conformance-operation: SEED := 1
conformance-operation: peers
	@tests/interop/operation/run $(B)/holdfastd --seed $(SEED) $(if $(PATTERN),--pattern '$(PATTERN)')

conformance-deployers: peers
	@tests/interop/deployers/run $(B)/holdfastd $(if $(PATTERN),--pattern '$(PATTERN)')

conformance-swap:
	@tests/interop/swap/build build/etcd-releases
	@$(PYTEST) tests/interop/swap $(if $(PATTERN),-k '$(PATTERN)')

conformance-compatibility: peers
	@tests/interop/compatibility/record --check
	@tests/interop/compatibility/table --build $(B) --check

conformance-fuzz: SEED    := 1
conformance-fuzz: SEEDS   := 3
conformance-fuzz: MINUTES := 0
conformance-fuzz: peers
	@tests/interop/fuzz/run $(B)/holdfastd -mode '$(MODE)' -seed $(SEED) -seeds $(SEEDS) -for $(MINUTES)m

$(B)/tests/interop/age/open: $(call objects,tests/interop/age) $(LIB)
	$(LINK)

conformance-age: $(B)/tests/interop/age/open
	@tests/interop/age/run $<

conformance-stores: $(B)/tests/unit/backup
	@$(PYTEST) tests/interop/stores $(if $(PATTERN),-k '$(PATTERN)')

conformance-runaways:
	@tests/interop/kubernetes/runaways $(B)/holdfastd

$(addprefix conformance-,patroni vitess kubernetes apiserver programs tls h2spec): conformance-%:
	@tests/interop/$*/run $(B)/holdfastd
