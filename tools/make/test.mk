##@ Tests (docs/internals/testing.md); SAN=1 builds with ASan and UBSan

PYTEST = HOLDFAST_BUILD=$(B) $(PYTHON) -m pytest -q -p no:cacheprovider -c tests/e2e/pytest.ini

SOAKS := seeds scenarios sanitized fleet history conformance mutants
.PHONY: check test test-slow soak $(SOAKS:%=soak-%) lint format lock

check: have-test ## quick tests, for use while editing
	+@$(BUILD) unit-bin sim-bin e2e-bin
	@tests/run check

test: ## a sample of every layer of tests, with sanitizers
	@tools/make/deps install test
	+@$(BUILD) SAN=1 unit-bin crash-bin fuzz-bin sim-bin e2e-bin
	@tests/run test

test-slow: have-test-slow ## the other tests that .ci/run runs for each change
	+@$(BUILD) unit-bin crash-bin sim-bin e2e-bin
	+@$(BUILD) SAN=1 sim-bin
	@tests/run slow

soak: ## the nightly tests: all, or PART=seeds (MINUTES=30), scenarios, sanitized, fleet, history, conformance, mutants
	+@$(MAKE) --no-print-directory --keep-going $(if $(filter -j%,$(MAKEFLAGS)),-j1) \
		$(addprefix soak-,$(or $(PART),$(SOAKS)))

soak-seeds: MINUTES := 30
soak-seeds: have-build
	+@$(BUILD) sim-bin
	@tests/run seeds $(MINUTES)

soak-scenarios: have-build
	+@$(BUILD) sim-bin
	@tests/run scenarios

# With etcd 3.7, the tests of swapping and migration run against that version too.
soak-sanitized: have-e2e peers
	+@$(BUILD) SAN=1 unit-bin sim-bin e2e-bin
	@tests/run sanitized

soak-fleet: MINUTES := 30
soak-fleet: have-e2e peers
	+@$(BUILD) e2e-bin
	@HOLDFAST_FLEET_MINUTES=$(MINUTES) HOLDFAST_FLEET_SEED=$$(date +%s) $(PYTEST) -s tests/e2e/test_fleet.py

soak-history: have-soak-history
	+@$(BUILD) e2e-bin
	@tests/run e2e $(B) '' tests/history

soak-conformance: conformance
soak-mutants: mutants

lint: have-lint ## check layers, banned calls and links, and run the linters on new code
	@tools/make/lint
	+@$(BUILD) compile_commands.json
	@tools/make/new-code check

format: have-format ## format new C code
	@tools/make/new-code format

lock: have-docs ## update Python's lock files to the latest release of each library
	@$(call lock,development,requirements.lock)
	@$(call lock,etcd3,tests/interop/clients/python/etcd3.lock)

lock = $(PYTHON) -m uv pip compile --quiet --system-certs --upgrade --universal --generate-hashes --no-annotate \
	--python-version $(file <.python-version) --custom-compile-command 'make lock' --group $(1) --output-file $(2)

# ---- test programs ----

support = $(call objects,$(patsubst %,tests/support/%.c,$(1)))
without_main = $(filter-out %/main.o,$(1))

SUPPORT_O := $(call objects,tests/support)
CHECK_O   := $(call objects,tests/check)
SIM_O     := $(call objects,tests/sim) $(call without_main,$(CHECK_O) $(CTL_O))
# The simulator intercepts LMDB's commits and directory operations (tests/sim/disk.c), so that those
# of a crashed process have no effect, and one blocking use of the network (tests/sim/host.c).
SIM_WRAP  := -Wl,--wrap=mdb_txn_commit -Wl,--wrap=rename -Wl,--wrap=rmdir -Wl,--wrap=peer_join_request
# Code outside struct io gets its random numbers from the seed too, and sees no page faults (tests/sim/sim.c).
SIM_WRAP  += -Wl,--wrap=getrandom -Wl,--wrap=getrusage
# It also runs holdfastctl, on its own network and clock (tests/sim/operator/tool.h).
SIM_WRAP  += $(addprefix -Xlinker --wrap=,client_open client_close client_ask client_endpoint \
	repository_open clock_gettime nanosleep pthread_create)
# These link a stand-in for the next release into a program (tests/support/next_release.h).
NEXT_WRAP := -Wl,--wrap=machine_level_max -Wl,--wrap=machine_level_needed
NEXT_O    := $(call support,next_release)

# One program per directory. Criterion starts it again for each test, and under the sanitizers that
# takes time in proportion to its size.
UNIT_DIRECTORIES := $(filter-out tests/unit/server,$(wildcard tests/unit/* tests/unit/server/*))
unit_program = $(subst /server/,/server-,$(1:%=$(B)/%))
UNIT := $(call unit_program,$(UNIT_DIRECTORIES))
$(foreach directory,$(UNIT_DIRECTORIES),$(eval $(call unit_program,$(directory)): $(call objects,$(directory))))

# Criterion's assertions expand to a lot of code, which is not worth optimising or checking with UBSan.
# It also compiles faster if ASan's checks are calls.
$(B)/obj/tests/unit/%.o: private ALL_CFLAGS += -O0 -U_FORTIFY_SOURCE -fno-sanitize=undefined \
	$(if $(IS_CLANG),,--param=asan-instrumentation-with-call-threshold=0)

$(B)/tests/unit/tools: $(call without_main,$(CTL_O) $(BENCH_O))
$(B)/tests/unit/check: $(call without_main,$(CHECK_O))
$(B)/tests/unit/sim: $(call without_main,$(SIM_O))
$(B)/tests/unit/sim: private ALL_LDFLAGS += $(SIM_WRAP)
$(B)/tests/unit/state $(B)/tests/unit/sim: private ALL_LDFLAGS += $(NEXT_WRAP)
$(B)/tests/unit/state $(B)/tests/unit/sim: $(NEXT_O)
# Relocation and unused libraries would otherwise dominate the start of each test. ASan intercepts
# crypt_r, which makes libcrypt look unused.
$(UNIT): private ALL_LDFLAGS += -no-pie -lcrypt -Wl,--as-needed
$(UNIT): private ALL_LDLIBS := $(LIB) $(ALL_LDLIBS) -lcriterion
$(UNIT): $(call support,criterion_start) $(B)/tests/libsupport.a $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $(filter %.o,$^) $(B)/tests/libsupport.a $(ALL_LDLIBS)

$(B)/tests/libsupport.a: $(SUPPORT_O)
	@mkdir -p $(@D) && rm -f $@
	$(Q)$(AR) qcs $@ $^

$(B)/holdfast-sim: private ALL_LDFLAGS += $(SIM_WRAP) $(NEXT_WRAP)
$(B)/holdfast-sim: $(SIM_O) $(NEXT_O) $(call support,fake_disk fake_io counts_check) $(LIB)
	$(LINK)

# This program exports its own open, pwrite, fdatasync and so on, which LMDB calls instead of libc's.
# It also notes when the store compresses, repacks and rewrites blocks (tests/crash/reach.h).
$(B)/tests/crash/crash_images: private ALL_LDFLAGS += -rdynamic
$(B)/tests/crash/crash_images: private ALL_LDFLAGS += $(addprefix -Xlinker --wrap=,compress_value \
	pack_rewrite rev_builder_write rev_tree_rewrite key_index_rewrite)
$(B)/tests/crash/crash_images: $(call objects,tests/crash) \
		$(call support,store_model store_rig snapshot_rig inline_io counts_check rows_model) $(LIB)
	$(LINK)

FUZZ_O := $(filter-out %/libfuzzer.o,$(call objects,tests/fuzz)) \
	$(call objects,tools/ctl/cli/text.c $(addprefix tools/ctl/kubernetes/,fields.c object.c schema.c value.c)) \
	$(call support,fake_disk fake_io fake_net peer_entries raft_rig request_maker store_rig \
	snapshot_rig machine_rig inline_io tree_env)
ifdef LIBFUZZER
# Branches in the harness would only slow libFuzzer down and distract it.
$(B)/obj/tests/support/%.o $(B)/obj/tests/fuzz/member/%.o: ALL_CFLAGS += -fno-sanitize=fuzzer-no-link \
		-fno-profile-instr-generate -fno-coverage-mapping
endif
$(B)/tests/fuzz/fuzz $(B)/libfuzzer: private ALL_LDFLAGS += -Wl,--wrap=getaddrinfo -Wl,--wrap=crypt_r \
	-Wl,--wrap=compress_value -Wl,--wrap=compress_restore
$(B)/tests/fuzz/fuzz $(B)/libfuzzer: private ALL_LDLIBS += -lcriterion
$(B)/tests/fuzz/fuzz: $(FUZZ_O) $(LIB)
	$(LINK)

$(B)/libfuzzer: private ALL_LDFLAGS += -fsanitize=fuzzer
$(B)/libfuzzer: $(call objects,tests/fuzz/libfuzzer.c) \
		$(filter-out %/main.o %/mutate.o,$(FUZZ_O)) $(LIB)
	$(LINK)

$(B)/tests/faultfs/faultfs: private ALL_LDLIBS := -lfuse3
$(B)/tests/faultfs/faultfs: $(call objects,tests/faultfs)
	$(LINK)

$(B)/holdfast-check: $(CHECK_O) $(LIB)
	$(LINK)

$(B)/tests/e2e/writers: $(call objects,tests/e2e/writers.c) $(LIB)
	$(LINK)

$(B)/tests/e2e/slow_motion: $(call objects,tests/e2e/slow_motion.c) $(LIB)
	$(LINK)

NEXT := $(B)/next/holdfastd $(B)/next/holdfastctl
$(NEXT): private ALL_LDFLAGS += $(NEXT_WRAP)
$(B)/next/holdfastd: $(DAEMON_O) $(NEXT_O) $(call objects,tests/e2e/next_release.c) $(LIB)
	$(LINK)

$(B)/next/holdfastctl: $(CTL_O) $(NEXT_O) $(call objects,tests/e2e/next_release.c) $(LIB)
	$(LINK)

$(B)/jepsen/wire: $(call objects,jepsen/wire.c) $(LIB)
	$(LINK)

$(B)/jepsen/load: $(call objects,jepsen/load) $(B)/lib/libholdfast.a $(LIB)
	$(LINK)

$(B)/jepsen/%.so: jepsen/%.c
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CPPFLAGS) $(STANDARD) -O2 $(WARN) $(WERROR) -shared -fPIC -o $@ $<

.PHONY: unit-bin sim-bin crash-bin fuzz-bin e2e-bin
unit-bin: $(UNIT)
	@echo $^ >$(B)/tests/unit/programs
sim-bin: $(B)/holdfast-sim
crash-bin: $(B)/tests/crash/crash_images
fuzz-bin: $(B)/tests/fuzz/fuzz
e2e-bin: binaries library-bin $(NEXT) $(B)/tests/e2e/writers $(B)/tests/faultfs/faultfs \
	$(B)/tests/e2e/slow_motion $(B)/tests/clouddisk/clouddisk \
	$(B)/holdfast-check $(B)/holdfast-demo $(addprefix $(B)/jepsen/,wire load clock.so gate.so)

##@ One layer, one suite or one test

.PHONY: unit e2e sim scenario crash-images mutants

unit: have-unit ## unit tests: all, or T='journal/*' (SUITE/TEST, with wildcards)
	+@$(BUILD) unit-bin
	@tests/run unit $(B) '$(T)'

e2e: have-e2e ## end-to-end tests: all, or T=test_watch.py, or T=test_watch.py::TEST
	+@$(BUILD) e2e-bin
	@$(PYTEST) tests/e2e/$(T)

# The seed draws SECONDS= (of faults), RATE= (of faults, in percent) and THINK= (in ms) unless they
# are given. MAJORITY=1 adds the check of the healthy majority.
# STEPS= limits the run by events instead of SECONDS=. CLIENTS= sets the number of clients,
# WITHOUT= lists faults to leave out, MINIMISE=1 shortens a failing run, and HISTORY=FILE records
# the clients' operations for holdfast-check. LOG=1 prints the members' logs.
sim: SEED    := 1
sim: NODES   := 3
sim: PROFILE := default
sim: SECONDS :=
sim: ## one simulator run: SEED=1 NODES=3 PROFILE=default; TRACE=1 prints its events
	+@$(BUILD) sim-bin $(if $(HISTORY),$(B)/holdfast-check)
	@$(B)/holdfast-sim --seed $(SEED) --nodes $(NODES) --profile $(PROFILE) \
		$(if $(SECONDS),--seconds $(SECONDS)) $(if $(RATE),--fault-rate $(RATE)) \
		$(if $(THINK),--think-ms $(THINK)) $(if $(MAJORITY),--majority) \
		$(if $(STEPS),--steps $(STEPS)) $(if $(CLIENTS),--clients $(CLIENTS)) \
		$(if $(WITHOUT),--without-fault $(WITHOUT)) $(if $(TRACE),--trace --plan) \
		$(if $(LOG),--log) $(if $(MINIMISE),--minimise) $(if $(HISTORY),--history $(HISTORY))

scenario: T := all
scenario: ## simulator scenarios: all, or T=NAME; T=list lists them
	+@$(BUILD) sim-bin
	@$(B)/holdfast-sim --scenario $(T)

crash-images: SEEDS := 20
crash-images: CUTS  := 2
crash-images: have-unit ## recover from simulated power failures: SEEDS=20 CUTS=2 T='long values'
	+@$(BUILD) crash-bin
	@$(B)/tests/crash/crash_images $(SEEDS) $(CUTS) $(if $(T),'$(T)')

mutants: have-e2e ## check that the tests catch deliberate defects: all, or T=NAME
	@tests/mutants/run $(T)

##@ Fuzzing

.PHONY: fuzz libfuzzer-bin $(addprefix fuzz-,one campaign coverage keep corpus)

fuzz: fuzz-$(or $(MODE),one) ## fuzz TARGET=member for MINUTES=10; or MODE=campaign, coverage, keep, corpus

libfuzzer-bin: have-fuzz
	+@$(BUILD) LIBFUZZER=1 build/fuzz/libfuzzer

fuzz-one: TARGET  := member
fuzz-one: MINUTES := 10
fuzz-one: libfuzzer-bin
	@tests/fuzz/run fuzz $(TARGET) $(MINUTES)

# Fuzz all targets for five CPU hours; resumable; SCALE=1 JOBS=1.
fuzz-campaign: SCALE := 1
fuzz-campaign: JOBS  := 1
fuzz-campaign: libfuzzer-bin
	@tests/fuzz/run campaign --scale $(SCALE) --jobs $(JOBS) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(TARGETS)

# Print the coverage of each decoder: all, or TARGETS=.
fuzz-coverage: libfuzzer-bin
	@tests/fuzz/run coverage $(TARGETS)

# Copy the best inputs into tests/fuzz/corpus.
fuzz-keep: libfuzzer-bin
	@tests/fuzz/run keep $(TARGETS)

# Regenerate the seed inputs after a format has changed.
fuzz-corpus:
	+@$(BUILD) SAN=1 fuzz-bin
	@build/san/tests/fuzz/fuzz tests/fuzz/corpus --make
