##@ Tests (docs/internals/testing.md); SAN=1 builds with ASan and UBSan

PYTEST = HOLDFAST_BUILD=$(B) $(PYTHON) -m pytest -q -p no:cacheprovider -c tests/e2e/pytest.ini

.PHONY: deps check test test-slow lint format

deps: ## install the compiler, the libraries and the test tools
	@tools/make/deps build test

check: deps ## quick tests for the edit-and-test loop: at most 3 minutes
	+@$(BUILD) unit-bin sim-bin e2e-bin
	@tests/run check

test: deps ## every layer, with sanitizers: at most 10 minutes from a clean clone
	+@$(BUILD) SAN=1 unit-bin crash-bin fuzz-bin sim-bin e2e-bin
	@tests/run test

test-slow: deps ## the remaining tests that CI runs; SCENARIO_SEEDS=1-20
	+@$(BUILD) unit-bin crash-bin sim-bin e2e-bin
	+@$(BUILD) SAN=1 unit-bin sim-bin e2e-bin
	@tests/run slow

lint: deps ## check structure, terminology, banned calls and formatting
	@tools/make/lint

format: ## run clang-format on all sources
	@clang-format -i $$(git ls-files '*.c' '*.h')

# ---- test programs ----

support = $(call objects,$(patsubst %,tests/support/%.c,$(1)))
without_main = $(filter-out %/main.o,$(1))

SUPPORT_O := $(call objects,tests/support)
SIM_O     := $(call objects,tests/sim) $(call without_main,$(CHECK_O) $(CTL_O)) $(CLIENT_O)
# The simulator intercepts LMDB's commits and directory operations (tests/sim/disk.c), so that those
# of a crashed process have no effect, and one blocking use of the network (tests/sim/host_join.c).
SIM_WRAP  := -Wl,--wrap=mdb_txn_commit -Wl,--wrap=rename -Wl,--wrap=rmdir -Wl,--wrap=peer_join_request
# Code outside struct io gets its random numbers from the seed too (tests/sim/sim.c).
SIM_WRAP  += -Wl,--wrap=getrandom
# It also runs holdfastctl, on its own network and clock (tests/sim/operator/tool.h).
SIM_WRAP  += $(addprefix -Xlinker --wrap=,client_open client_close client_call client_endpoint \
	repository_open clock_gettime nanosleep pthread_create)
# These link a stand-in for the next release into a program (tests/support/next_release.h).
NEXT_WRAP := -Wl,--wrap=machine_level_max -Wl,--wrap=machine_level_needed
NEXT_O    := $(call support,next_release)

# One program per directory. Criterion starts it again for each test, and under the sanitizers that
# takes time in proportion to its size.
UNIT := $(patsubst %,$(B)/%,$(wildcard tests/unit/*))
$(foreach directory,$(wildcard tests/unit/*),$(eval $(B)/$(directory): $(call objects,$(directory))))

# Criterion's assertions expand to a lot of code, which is not worth optimising or checking with UBSan.
$(B)/obj/tests/unit/%.o: private ALL_CFLAGS += -O0 -U_FORTIFY_SOURCE -fno-sanitize=undefined

$(B)/tests/unit/tools: $(call without_main,$(CTL_O) $(BENCH_O) $(CHECK_O))
$(B)/tests/unit/sim: $(call without_main,$(SIM_O))
$(B)/tests/unit/sim: private ALL_LDFLAGS += $(SIM_WRAP)
$(B)/tests/unit/server $(B)/tests/unit/sim: private ALL_LDFLAGS += $(NEXT_WRAP)
$(B)/tests/unit/server $(B)/tests/unit/sim: $(NEXT_O)
# Relocation would otherwise dominate the start of each test.
$(UNIT): private ALL_LDFLAGS += -no-pie
$(UNIT): private ALL_LDLIBS := $(LIB) $(ALL_LDLIBS) -lcriterion
$(UNIT): $(B)/tests/libsupport.a $(CLIENT_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $(filter %.o,$^) $(B)/tests/libsupport.a $(ALL_LDLIBS)

$(B)/tests/libsupport.a: $(SUPPORT_O)
	@mkdir -p $(@D) && rm -f $@
	$(Q)$(AR) qcs $@ $^

$(B)/holdfast-sim: private ALL_LDFLAGS += $(SIM_WRAP) $(NEXT_WRAP)
$(B)/holdfast-sim: $(SIM_O) $(NEXT_O) $(call support,fake_disk fake_io counts_check) $(LIB)
	$(LINK)

# This program exports its own open, pwrite, fdatasync and so on, which LMDB calls instead of libc's.
# It also notes when the store compresses and repacks (tests/crash/reach.h).
$(B)/tests/crash/crash_images: private ALL_LDFLAGS += -rdynamic
$(B)/tests/crash/crash_images: private ALL_LDFLAGS += -Wl,--wrap=compress_value -Wl,--wrap=pack_rewrite
$(B)/tests/crash/crash_images: $(call objects,tests/crash) \
		$(call support,store_model store_rig inline_io counts_check rows_model) $(LIB)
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

$(B)/tests/e2e/writers: $(call objects,tests/e2e/writers.c) $(CLIENT_O) $(LIB)
	$(LINK)

NEXT := $(B)/next/holdfastd $(B)/next/holdfastctl
$(NEXT): private ALL_LDFLAGS += $(NEXT_WRAP)
$(B)/next/holdfastd: $(DAEMON_O) $(NEXT_O) $(call objects,tests/e2e/next_release.c) $(LIB)
	$(LINK)

$(B)/next/holdfastctl: $(CTL_O) $(CLIENT_O) $(NEXT_O) $(call objects,tests/e2e/next_release.c) $(LIB)
	$(LINK)

$(B)/jepsen/wire: $(call objects,jepsen/wire.c) $(LIB)
	$(LINK)

$(B)/jepsen/load: $(call objects,jepsen/load) $(B)/lib/libholdfast.a $(CLIENT_O) $(LIB)
	$(LINK)

$(B)/jepsen/%.so: jepsen/%.c
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CPPFLAGS) -std=gnu17 -O2 $(WARN) $(WERROR) -shared -fPIC -o $@ $<

.PHONY: unit-bin sim-bin crash-bin fuzz-bin e2e-bin
unit-bin: $(UNIT)
sim-bin: $(B)/holdfast-sim
crash-bin: $(B)/tests/crash/crash_images
fuzz-bin: $(B)/tests/fuzz/fuzz
e2e-bin: binaries library-bin $(NEXT) $(B)/tests/e2e/writers $(B)/tests/faultfs/faultfs \
	$(addprefix $(B)/jepsen/,wire load clock.so gate.so)

##@ One layer, one suite or one test

.PHONY: unit e2e sim scenario soak crash-images mutants

unit: deps ## unit tests: all, or T='journal/*' (SUITE/TEST, with wildcards)
	+@$(BUILD) unit-bin
	@tests/run-unit $(B) '$(T)'

e2e: deps ## end-to-end tests: all, or T=test_watch.py, or T=test_watch.py::TEST
	+@$(BUILD) e2e-bin
	@$(PYTEST) tests/e2e/$(T)

# STEPS= limits the run by events instead of SECONDS=. CLIENTS= sets the number of clients,
# WITHOUT= lists faults to leave out, MINIMISE=1 shortens a failing run, and HISTORY=FILE records
# the clients' operations for holdfast-check. LOG=1 prints the members' logs.
sim: SEED    := 1
sim: NODES   := 3
sim: PROFILE := default
sim: SECONDS := 30
sim: ## one simulator run: SEED=1 NODES=3 PROFILE=default; TRACE=1 prints its events
	+@$(BUILD) sim-bin
	@$(B)/holdfast-sim --seed $(SEED) --nodes $(NODES) --profile $(PROFILE) --seconds $(SECONDS) \
		$(if $(STEPS),--steps $(STEPS)) $(if $(CLIENTS),--clients $(CLIENTS)) \
		$(if $(WITHOUT),--without-fault $(WITHOUT)) $(if $(TRACE),--trace --plan) \
		$(if $(LOG),--log) $(if $(MINIMISE),--minimise) $(if $(HISTORY),--history $(HISTORY))

scenario: T := all
scenario: ## simulator scenarios: all, or T=NAME; T=list lists them
	+@$(BUILD) sim-bin
	@$(B)/holdfast-sim --scenario $(T)

soak: MINUTES := 30
soak: SECONDS := 30
soak: ## simulate new seeds on all cores for MINUTES=30; see build/soak-report.txt
	+@$(BUILD) sim-bin
	@$(B)/holdfast-sim --minutes $(MINUTES) --mix --jobs $$(nproc) --seconds $(SECONDS) \
		--report build/soak-report.txt

crash-images: SEEDS := 20
crash-images: CUTS  := 2
crash-images: deps ## recover from simulated power failures: SEEDS=20 CUTS=2 T='long values'
	+@$(BUILD) crash-bin
	@$(B)/tests/crash/crash_images $(SEEDS) $(CUTS) $(if $(T),'$(T)')

mutants: deps ## check that the tests catch deliberate defects: all, or T=NAME
	@tests/mutants/run $(T)

##@ Fuzzing; libFuzzer needs the packages clang and llvm

.PHONY: fuzz libfuzzer-bin fuzz-campaign fuzz-coverage fuzz-keep fuzz-corpus

libfuzzer-bin:
	+@$(BUILD) LIBFUZZER=1 build/fuzz/libfuzzer

fuzz: TARGET  := member
fuzz: MINUTES := 10
fuzz: deps ## fuzz TARGET=member for MINUTES=10
	+@if command -v clang >/dev/null; then \
	    $(BUILD) libfuzzer-bin && tests/fuzz/run fuzz $(TARGET) $(MINUTES); \
	else \
	    echo 'clang is not installed: mutating the corpus without coverage feedback'; \
	    $(BUILD) SAN=1 fuzz-bin && \
	    build/san/tests/fuzz/fuzz tests/fuzz/corpus $(TARGET) $(MINUTES) $$(date +%s); \
	fi

fuzz-campaign: SCALE := 1
fuzz-campaign: JOBS  := 1
fuzz-campaign: libfuzzer-bin ## fuzz all targets for five CPU hours; resumable; SCALE=1 JOBS=1
	@tests/fuzz/run campaign --scale $(SCALE) --jobs $(JOBS) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(TARGETS)

fuzz-coverage: libfuzzer-bin ## print the coverage of each decoder: all, or TARGETS=
	@tests/fuzz/run coverage $(TARGETS)

fuzz-keep: libfuzzer-bin ## copy the best inputs into tests/fuzz/corpus
	@tests/fuzz/run keep $(TARGETS)

fuzz-corpus: ## regenerate the seed inputs after a format has changed
	+@$(BUILD) SAN=1 fuzz-bin
	@build/san/tests/fuzz/fuzz tests/fuzz/corpus --make
