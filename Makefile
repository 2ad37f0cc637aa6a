# Holdfast. `make help` lists what can be made. SAN=1 builds with ASan and UBSan into build/san.

CC      ?= gcc
ifeq ($(origin CC),default)
CC      := gcc
endif
PYTHON  := /usr/bin/python3
VERSION := 0.9.0

ifdef LIBFUZZER
# For `make fuzz`. It also counts the lines that run. Warnings are gcc's business.
override CC := clang
B       := build/fuzz
OPT     := -O1 -g1 -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all \
           -fno-omit-frame-pointer -fprofile-instr-generate -fcoverage-mapping
NOWARN  := -w
else ifdef SAN
B       := build/san
# -g1 has the lines that a report names, and makes objects of half the size.
# With sanitizers gcc sees less of the values that bound a text, and warns where there is nothing.
OPT     := -O1 -g1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer
NOWARN  := -Wno-format-truncation
else
B       := build
OPT     := -O2 -g
# Every release build is hardened, not only the package. The sanitizers have checks of their own, which
# FORTIFY_SOURCE would bypass.
HARDEN  := -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 -fstack-clash-protection \
           $(if $(filter x86_64-%,$(shell $(CC) -dumpmachine)),-fcf-protection)
endif

WARN    := -Wall -Wextra -Wconversion -Wsign-conversion -Wshadow -Wswitch-enum -Wstrict-prototypes \
           -Wmissing-prototypes -Wjump-misses-init -Wvla -Werror $(NOWARN)
CPPFLAGS := -D_GNU_SOURCE -DHOLDFAST_VERSION='"$(VERSION)"' -I. -I$(B)/gen
CFLAGS  := -std=gnu17 $(OPT) $(HARDEN) -fstack-protector-strong -pthread $(WARN)
LDFLAGS := $(OPT) -pthread -Wl,-z,relro,-z,now
# llhttp is the system's library where there is one. Debian 12 has only its source, in node-llhttp.
ifeq ($(shell pkg-config --exists libllhttp 2>/dev/null && echo found),found)
LLHTTP_CPPFLAGS := $(shell pkg-config --cflags libllhttp)
LLHTTP_LIBS := $(shell pkg-config --libs libllhttp)
else
LLHTTP_CPPFLAGS := -isystem /usr/share/include/llhttp -DLLHTTP_STRICT_MODE=1
LLHTTP_O := $(addprefix $(B)/llhttp/,api.o http.o llhttp.o)
endif
LDLIBS  := -lresolv -luring -llmdb -lprotobuf-c -lnghttp2 $(LLHTTP_LIBS) -lwslay -lyaml -lxxhash -lz -lzstd -lssl -lcrypto -lcrypt -lm

# V=1 shows the commands.
Q := $(if $(V),,@)

# Generated code follows its generator's habits, not our warnings.
GEN_CFLAGS := -std=gnu17 $(OPT) $(HARDEN) -fstack-protector-strong -w

PROTOS  := $(wildcard proto/*.proto)
GEN_C   := $(PROTOS:proto/%.proto=$(B)/gen/%.pb-c.c)
GEN_H   := $(GEN_C:.c=.h)
GEN_O   := $(GEN_C:.c=.o)

LIB_DIRS := base proto raft storage rpc server
DAEMON_C := server/daemon/main.c storage/store/lmdb_calls.c
DAEMON_O := $(DAEMON_C:%.c=$(B)/obj/%.o)
LIB_C   := $(filter-out $(DAEMON_C),$(foreach d,$(LIB_DIRS),$(wildcard $(d)/*.c $(d)/*/*.c)))
LIB_O   := $(LIB_C:%.c=$(B)/obj/%.o)
LIB     := $(B)/libholdfast.a

CTL_C   := $(wildcard tools/ctl/*.c tools/cli/*.c tools/operate/*.c tools/recover/*.c tools/backup/*.c)
CTL_O   := $(CTL_C:%.c=$(B)/obj/%.o)
DEMO_C  := $(wildcard tools/demo/*.c)
DEMO_O  := $(DEMO_C:%.c=$(B)/obj/%.o)
# It shares the CLI's text formats.
BENCH_C := $(wildcard tools/bench/*.c)
BENCH_O := $(BENCH_C:%.c=$(B)/obj/%.o)
CLIENT_C := $(wildcard tools/client/*.c)
CLIENT_O := $(CLIENT_C:%.c=$(B)/obj/%.o)

UNIT_C  := $(wildcard tests/unit/*/*_test.c tests/unit/*/*/*_test.c)
UNIT    := $(UNIT_C:tests/unit/%.c=$(B)/tests/unit/%)
SUPPORT_C := $(wildcard tests/support/*.c)
SUPPORT_O := $(SUPPORT_C:%.c=$(B)/obj/%.o)

# The history checker, and what loads and judges the simulator.
CHECK_C := $(wildcard tools/history/*.c)
CHECK_O := $(CHECK_C:%.c=$(B)/obj/%.o)
CHECK_LIB_O := $(filter-out %/history/main.o,$(CHECK_O))
SIM_LOAD_C := $(wildcard tests/sim/client*.c tests/sim/history*.c tests/sim/workload*.c)
SIM_LOAD_O := $(SIM_LOAD_C:%.c=$(B)/obj/%.o) $(CHECK_LIB_O)
SIM_C   := $(filter-out $(SIM_LOAD_C),$(wildcard tests/sim/*.c))
SIM_O   := $(SIM_C:%.c=$(B)/obj/%.o) $(B)/obj/tests/support/fake_disk.o \
		$(B)/obj/tests/support/counts_check.o

.SECONDARY:
.DELETE_ON_ERROR:

.PHONY: all help deps unit unit-bin test lint demo cluster format clean

all: deps
	@$(MAKE) --no-print-directory -j$$(nproc) binaries

.PHONY: binaries
binaries: $(B)/holdfastd $(B)/holdfastctl $(B)/etcdutl $(B)/holdfast-check $(B)/holdfast-bench
	@:

help:
	@echo 'make demo      three nodes, kill -9 of the leader under load, the story of it'
	@echo 'make cluster   three nodes on loopback until Ctrl-C'
	@echo 'make certs     certificates for trying TLS on this machine: build/certs'
	@echo 'make forum     an example: a forum on three nodes, at http://127.0.0.1:8080/'
	@echo 'make test      everything that CI checks but lint'
	@echo 'make disaster  all members lose their disks under load, and everything comes back'
	@echo 'make crash-loop ROUNDS=100 NODES=3   kill -9 of all at once under load, again and again'
	@echo 'make crash-images SEEDS=20 CUTS=2   what a power cut may leave of store and journal, at length'
	@echo 'make jepsen HOURS=8 FAULTS= WORKLOADS= SEED=   real clusters broken on purpose, histories judged'
	@echo 'make jepsen-etcd      the same for etcd, as a control'
	@echo 'make jepsen-upgrade FROM=d074ce4   the same, with members of two versions'
	@echo 'make jepsen-mutants   defects that real clusters have to show; half an hour'
	@echo 'make netns     how long writes stand still when a zone, a machine or a link fails'
	@echo 'make sim SEED=1         a seed in the simulator; TRACE=1 shows it, MINIMISE=1 shortens it'
	@echo 'make soak MINUTES=30    new seeds on all cores, report in build/soak-report.txt'
	@echo 'make fuzz TARGET=member MINUTES=10   bytes that nobody should send (clang: with libFuzzer)'
	@echo 'make fuzz-campaign SCALE=1 JOBS=1   all fuzz targets for five CPU hours; resumable'
	@echo 'make fuzz-coverage, make fuzz-keep   what the inputs of libFuzzer reach; the best into the tree'
	@echo 'make bench-compare   throughput, latency, CPU and more beside etcd (docs/performance.md)'
	@echo 'make conformance   programs that nobody here wrote judge it; SUITE=common, cli, clients, …'
	@echo 'make compatibility   the documents that list flags, methods, metrics and verbs anew, after a change'
	@echo 'make peers     the etcd of bench-compare; needs Go 1.26, else it is what Debian has'
	@echo 'make bench     what three nodes on this machine do: the main workloads, about two minutes'
	@echo 'make small     end-to-end tests on one core, with 256 MiB a member and a full disk; TESTS=test_watch.py'
	@echo 'make measure   an idle cluster, and starts with a million keys on disk'
	@echo 'make crowds    a million watches, 100,000 leases that end at once, 500 log-ins a second'
	@echo 'make full-size   replacement, snapshot, restore and move of 1 GB; archive and standby under load'
	@echo 'make perf-check   instructions of each operation beside the baseline (needs valgrind)'
	@echo 'make mutants   break the code on purpose, see which checker catches it'
	@echo 'make coverage  what the unit tests of raft/ run of it (MISSED=1: and what they do not)'
	@echo 'make test-browser   the page /console in headless Chromium'
	@echo 'make lint      structure, purity, banned calls, formatting'
	@echo 'make unit      unit tests alone (SAN=1: with sanitizers)'
	@echo 'make all       build/holdfastd, holdfastctl, holdfast-check and holdfast-bench'
	@echo 'make install   PREFIX=/usr/local DESTDIR=   programs, manual pages, completions, service'
	@echo 'make deb       Debian packages: build/holdfast_*.deb (docs/install.md)'
	@echo 'make test-package   installs, upgrades and purges them in a scratch root; as root'
	@echo 'make test-systemd   docs/install.md on three machines with a real systemd; as root'
	@echo 'make test-upgrade FROM=d074ce4   members of two versions in one cluster, up, back and up'
	@echo 'make docs      the documents as a site: build/site/html/index.html'
	@echo 'make release   sources, packages, documents, list of libraries: build/release'
	@echo 'make deps      install the Debian packages that are missing'
	@echo 'make format    clang-format over all sources'
	@echo 'make clean     remove build/'

deps:
	@tools/make/deps

# ---- generated ----

$(B)/gen/%.pb-c.c $(B)/gen/%.pb-c.h: proto/%.proto
	@mkdir -p $(B)/gen
	$(Q)protoc-c -I proto --c_out=$(B)/gen $(notdir $<)

$(B)/gen/%.pb-c.o: $(B)/gen/%.pb-c.c $(GEN_H)
	$(Q)$(CC) -I$(B)/gen $(GEN_CFLAGS) -c -o $@ $<

$(B)/llhttp/%.o: /usr/share/llhttp/%.c /usr/share/include/llhttp/llhttp.h Makefile
	@mkdir -p $(@D)
	$(Q)$(CC) $(LLHTTP_CPPFLAGS) $(GEN_CFLAGS) -c -o $@ $<

# ---- ours ----

$(B)/obj/%.o: %.c Makefile | $(GEN_H)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<

# The assembler reads them, which the compiler does not list.
$(B)/obj/server/console/console.o: docs/runbook.md $(filter-out %.c %.h,$(wildcard server/console/*))

$(B)/obj/rpc/http/http1.o: private CPPFLAGS += $(LLHTTP_CPPFLAGS)

$(LIB): $(LIB_O) $(GEN_O) $(LLHTTP_O)
	@rm -f $@
	$(Q)ar qcs $@ $^

$(B)/holdfastd: $(DAEMON_O) $(LIB)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(B)/holdfastctl: $(CTL_O) $(CLIENT_O) $(LIB)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

# For scripts that call it: the same program has its verbs.
$(B)/etcdutl: $(B)/holdfastctl
	$(Q)ln -sf holdfastctl $@

$(B)/holdfast-demo: $(DEMO_O) $(CLIENT_O) $(LIB)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(B)/holdfast-bench: $(BENCH_O) $(addprefix $(B)/obj/tools/cli/,text.o utf8.o) $(CLIENT_O) $(LIB)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(B)/holdfast-check: $(CHECK_O) $(LIB)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

# Hundreds of programs: gold, which Debian has beside the usual linker, needs half of the time for them.
UNIT_LDFLAGS := $(LDFLAGS) $(if $(shell command -v ld.gold),-fuse-ld=gold)
$(B)/tests/unit/%_test: $(B)/obj/tests/unit/%_test.o $(SUPPORT_O) $(CHECK_LIB_O) $(CLIENT_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(UNIT_LDFLAGS) -o $@ $^ $(LDLIBS) -lcriterion

# The programs' own parts are tested like a library: all but their mains.
$(B)/tests/unit/tools/%_test: $(B)/obj/tests/unit/tools/%_test.o $(SUPPORT_O) \
		$(filter-out %/ctl/main.o,$(CTL_O)) $(filter-out %/bench/main.o,$(BENCH_O)) \
		$(CHECK_LIB_O) $(CLIENT_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(UNIT_LDFLAGS) -o $@ $^ $(LDLIBS) -lcriterion

# The simulator. LMDB's commits, and the names of its directories, go through tests/sim/disk.c, which
# knows who has crashed.
SIM_WRAP := -Wl,--wrap=mdb_txn_commit -Wl,--wrap=rename -Wl,--wrap=rmdir
$(B)/holdfast-sim: $(SIM_O) $(SIM_LOAD_O) $(LIB)
	$(Q)$(CC) $(LDFLAGS) $(SIM_WRAP) -o $@ $^ $(LDLIBS)

$(B)/tests/unit/sim/%_test: $(B)/obj/tests/unit/sim/%_test.o $(SUPPORT_O) $(SIM_LOAD_O) \
		$(filter-out $(SUPPORT_O) %/main.o,$(SIM_O)) $(CLIENT_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(UNIT_LDFLAGS) $(SIM_WRAP) -o $@ $^ $(LDLIBS) -lcriterion

# Its own open, pwrite, fdatasync ... stand in front of libc's for LMDB too: exported.
CRASH_C := $(wildcard tests/crash/*.c)
$(B)/tests/crash/crash_images: $(CRASH_C:%.c=$(B)/obj/%.o) \
		$(addprefix $(B)/obj/tests/support/,store_model.o store_rig.o inline_io.o \
		counts_check.o rows_model.o) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) -rdynamic -o $@ $^ $(LDLIBS)

# All fuzz targets in one; make test runs the sanitized one.
FUZZ_C := $(filter-out tests/fuzz/libfuzzer.c,$(wildcard tests/fuzz/*.c tests/fuzz/*/*.c))
FUZZ_SUPPORT := $(addprefix tests/support/,fake_disk.c fake_io.c fake_net.c old_entry.c peer_entries.c \
		raft_rig.c request_maker.c store_rig.c snapshot_rig.c machine_rig.c inline_io.c tree_env.c)
FUZZ_O := $(FUZZ_C:%.c=$(B)/obj/%.o) $(FUZZ_SUPPORT:%.c=$(B)/obj/%.o)
ifdef LIBFUZZER
# Branches in the harness would only slow libFuzzer down and distract it.
$(B)/obj/tests/support/%.o $(B)/obj/tests/fuzz/member/%.o: CFLAGS += -fno-sanitize=fuzzer-no-link \
		-fno-profile-instr-generate -fno-coverage-mapping
endif
FUZZ_WRAP := -Wl,--wrap=getaddrinfo -Wl,--wrap=crypt_rn
$(B)/tests/fuzz/fuzz: $(FUZZ_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) $(FUZZ_WRAP) -o $@ $^ $(LDLIBS) -lcriterion

$(B)/libfuzzer: $(B)/obj/tests/fuzz/libfuzzer.o $(filter-out %/main.o %/mutate.o,$(FUZZ_O)) $(LIB)
	$(Q)$(CC) $(LDFLAGS) -fsanitize=fuzzer $(FUZZ_WRAP) -o $@ $^ $(LDLIBS) -lcriterion

# A directory whose disk can fail, for tests of real processes.
$(B)/tests/faultfs/faultfs: $(patsubst %.c,$(B)/obj/%.o,$(wildcard tests/faultfs/*.c))
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ -lfuse3

# What the end-to-end tests load the nodes with.
$(B)/tests/e2e/writers: $(B)/obj/tests/e2e/writers.o $(CLIENT_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

# Real processes on hosts of their own: the network between them, and the clients (jepsen/).
JEPSEN_BIN := $(addprefix $(B)/jepsen/,wire load clock.so)
JEPSEN_LOAD_C := $(wildcard jepsen/load/*.c)
$(B)/jepsen/wire: $(B)/obj/jepsen/wire.o $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(B)/jepsen/clock.so: jepsen/clock.c
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) -std=gnu17 -O2 $(WARN) -shared -fPIC -o $@ $<

$(B)/jepsen/load: $(JEPSEN_LOAD_C:%.c=$(B)/obj/%.o) $(CLIENT_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

JEPSEN_GO := $(addprefix $(B)/jepsen/,porcupine load-go)
$(JEPSEN_GO): $(B)/jepsen/%: $(wildcard jepsen/porcupine/* jepsen/load-go/*)
	@mkdir -p $(@D)
	$(Q)cd jepsen/$* && export CGO_ENABLED=0 GOTOOLCHAIN=local GOFLAGS=-mod=readonly && \
		go test . >/dev/null && go build -trimpath -o $(abspath $@) .

# What perf-check counts the instructions of; whole members come with the simulator.
PERF_OPS_C := $(addprefix tests/perf/,operations.c keys.c) $(wildcard tests/perf/op_*.c)
PERF_OPS_O := $(PERF_OPS_C:%.c=$(B)/obj/%.o) $(filter-out %/main.o,$(SIM_O)) $(SIM_LOAD_O) \
		$(addprefix $(B)/obj/tests/support/,fake_io.o fake_net.o inline_io.o peer_entries.o \
		raft_rig.o store_rig.o)
$(B)/tests/perf/operations: $(PERF_OPS_O) $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) $(SIM_WRAP) -o $@ $^ $(LDLIBS) -lcriterion

# ---- checks ----

unit-bin: $(UNIT)

.PHONY: e2e-bin
e2e-bin: binaries $(B)/holdfast-demo $(B)/tests/e2e/writers $(B)/tests/faultfs/faultfs $(JEPSEN_BIN)

.PHONY: sim-bin
sim-bin: $(B)/holdfast-sim

unit: deps
	@$(MAKE) --no-print-directory unit-bin
	@tests/run-unit $(B)

test: deps
	@tests/run

lint: deps
	@tools/make/lint

format:
	clang-format -i $$(git ls-files '*.c' '*.h')

demo: all
	@$(MAKE) --no-print-directory $(B)/holdfast-demo
	@$(B)/holdfast-demo

.PHONY: certs
certs: all
	@$(B)/holdfastctl certs $(B)/certs server=127.0.0.1,::1 root

cluster: all
	@$(MAKE) --no-print-directory $(B)/holdfast-demo
	@$(B)/holdfast-demo --cluster

# The example: a forum on a cluster of three, at http://127.0.0.1:PORT/.
PORT := 8080
.PHONY: forum test-forum
forum: all
	@examples/forum/run --port $(PORT)

test-forum: all
	@tools/make/deps browser
	@$(PYTHON) examples/forum/test_forum.py

# The console in headless Chromium.
.PHONY: test-browser
test-browser:
	@tools/make/deps browser
	@$(MAKE) --no-print-directory binaries
	@HOLDFAST_BUILD=$(B) $(PYTHON) -m pytest -q -p no:cacheprovider -c tests/e2e/pytest.ini \
		tests/browser

# raft/ built to count what runs, and its unit tests, linked without the rest of the project.
COV      := build/cov
COV_C    := $(wildcard raft/*.c base/*.c tests/support/raft_*.c)
COV_O    := $(COV_C:%.c=$(COV)/obj/%.o)
COV_TEST := $(patsubst tests/unit/raft/%.c,$(COV)/%,$(wildcard tests/unit/raft/*_test.c))

$(COV)/obj/raft/%.o: COV_FLAGS := --coverage
$(COV)/obj/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(CFLAGS) -O0 $(COV_FLAGS) -MMD -MP -c -o $@ $<

$(COV)/%_test: $(COV)/obj/tests/unit/raft/%_test.o $(COV_O)
	$(Q)$(CC) $(LDFLAGS) --coverage -o $@ $^ $(LDLIBS) -lcriterion

.PHONY: coverage cov-tests
cov-tests: $(COV_TEST)

coverage: deps
	@$(MAKE) --no-print-directory cov-tests
	@rm -f $(COV)/obj/raft/*.gcda
	@for t in $(COV_TEST); do $$t >$(COV)/log 2>&1 || { cat $(COV)/log; exit 1; }; done
	@tools/make/coverage $(if $(MISSED),--missed)

# ROUNDS of kill -9 of all NODES at once under load, each followed by a check of everything.
ROUNDS := 100
NODES  := 3
SEED   := 1
.PHONY: crash-loop
crash-loop: deps
	@$(MAKE) --no-print-directory e2e-bin
	@HOLDFAST_BUILD=$(B) $(PYTHON) tests/e2e/crash_loop.py $(ROUNDS) $(NODES) $(SEED)

# Clusters on hosts of their own, faults by a seed, and judges (jepsen/README.md); ten minutes, or
# HOURS=. FAULTS= and WORKLOADS= name some of them.
JEPSEN_RUN = HOLDFAST_BUILD=$(B) jepsen/run --seed $(SEED) --faults '$(FAULTS)' \
	--workloads '$(WORKLOADS)' --minutes $(if $(HOURS),$$((60 * $(HOURS))),10)
.PHONY: jepsen jepsen-bin jepsen-etcd jepsen-upgrade jepsen-mutants
jepsen-bin: e2e-bin
	@$(MAKE) --no-print-directory $(JEPSEN_GO) || \
		echo 'jepsen: without Porcupine and the Go client, which need Go 1.26 and its module proxy'
jepsen: deps
	@$(MAKE) --no-print-directory jepsen-bin
	@$(JEPSEN_RUN)

# The same for etcd, as a control: what the judges accept there, and what they refuse.
jepsen-etcd: deps
	@$(MAKE) --no-print-directory jepsen-bin
	@tests/peers/build build/peers
	@$(JEPSEN_RUN) --etcd build/peers/etcd

# Members of the version FROM begin, and some of them are upgraded and go back between other faults.
jepsen-upgrade: deps
	@$(MAKE) --no-print-directory jepsen-bin
	@tests/upgrade/build $(B) $(FROM)
	@$(JEPSEN_RUN) --old $(B)/upgrade/build/holdfastd

# Whether the judges see defects: each is built in on purpose, and runs with faults that show it.
jepsen-mutants: deps
	@tests/mutants/run --jepsen

# Three members lose all of their disks under load, and come back from the archive.
.PHONY: disaster
disaster: deps
	@$(MAKE) --no-print-directory e2e-bin
	@HOLDFAST_BUILD=$(B) $(PYTHON) tests/e2e/disaster.py

# How long writes stand still when a zone, a machine or a link fails: SCENES= names some. Three members:
# ZONES=abc.
ZONES := aabbc
.PHONY: netns
netns: deps
	@$(MAKE) --no-print-directory e2e-bin
	@HOLDFAST_BUILD=$(B) jepsen/scenes --zones $(ZONES) $(SCENES)

# What power cuts may leave, from more SEEDS and with more CUTS at each point than make test has.
SEEDS := 20
CUTS  := 2
.PHONY: crash-bin crash-images
crash-bin: $(B)/tests/crash/crash_images
crash-images: deps
	@$(MAKE) --no-print-directory crash-bin
	@$(B)/tests/crash/crash_images $(SEEDS) $(CUTS)

# One target for MINUTES. With clang it is libFuzzer, which sees what code an input reaches (clang
# is no part of `make deps`); without it seeded mutations of the corpus alone.
fuzz fuzz-libfuzzer: TARGET  := member
fuzz fuzz-libfuzzer: MINUTES := 10
.PHONY: fuzz fuzz-bin fuzz-corpus
fuzz-bin: $(B)/tests/fuzz/fuzz
fuzz: deps
	@if command -v clang >/dev/null; then \
	    $(MAKE) --no-print-directory fuzz-libfuzzer TARGET=$(TARGET) MINUTES=$(MINUTES); \
	else \
	    echo 'clang is not installed: mutations by a seed, without coverage'; \
	    $(MAKE) --no-print-directory SAN=1 fuzz-bin && \
	    build/san/tests/fuzz/fuzz tests/fuzz/corpus $(TARGET) $(MINUTES) $$(date +%s); \
	fi

.PHONY: libfuzzer-bin fuzz-libfuzzer fuzz-campaign fuzz-coverage fuzz-keep
libfuzzer-bin:
	@$(MAKE) -s --no-print-directory -j$$(nproc) LIBFUZZER=1 build/fuzz/libfuzzer

fuzz-libfuzzer: libfuzzer-bin
	@tests/fuzz/run fuzz $(TARGET) $(MINUTES)

# Every target for its share of CPU time, times SCALE, then a table of coverage. JOBS= run at once.
# It stops at Ctrl-C or after MINUTES=, and the same command resumes it.
fuzz-campaign: SCALE := 1
fuzz-campaign: JOBS  := 1
fuzz-campaign: libfuzzer-bin
	@tests/fuzz/run campaign --scale $(SCALE) --jobs $(JOBS) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(TARGETS)

# What the inputs that were found reach, and the best of them into the tree: of TARGETS=, or of all.
fuzz-coverage fuzz-keep: fuzz-%: libfuzzer-bin
	@tests/fuzz/run $* $(TARGETS)

# The seeds anew, by the encoders: after a message or a format has changed. Other inputs stay.
fuzz-corpus:
	@$(MAKE) --no-print-directory SAN=1 fuzz-bin
	@build/san/tests/fuzz/fuzz tests/fuzz/corpus --make

# etcd 3.7 and its etcdctl into build/peers where there is a Go 1.26; nothing else needs Go.
.PHONY: peers
peers: deps
	@tests/peers/build build/peers

# Judged by programs that nobody here wrote; most need Go 1.26. SUITE= is one of them, or all run:
# common: etcd's own tests, PATTERN='TestWatch.*' of them; cli: holdfastctl beside etcdctl; clients:
# a program on each of the clients in five languages, PATTERN=Rust of them; gateway: requests of
# HTTP/1.1 beside etcd; compatibility: whether docs/compatibility.md has all that etcd has; fuzz:
# random requests beside etcd, SEQUENCES= of them from SEED= on; patroni: PostgreSQL with fail-over;
# vitess: the test of its topology; kubernetes: its API server; age: the test vectors of the format of
# encrypted files; programs: others that keep their state in etcd; s3: repositories of backups in a bucket;
# tls: what nmap thinks of versions and ciphers; h2spec: the rules of HTTP/2.
SUITES := common cli clients gateway compatibility fuzz patroni vitess kubernetes programs age s3 \
	tls h2spec
SEQUENCES := 2000
.PHONY: conformance $(SUITES:%=conformance-%)
conformance: $(addprefix conformance-,$(or $(SUITE),$(SUITES)))

conformance-common: all
	@tests/peers/build build/peers tests
	@tests/peers/common/run $(B)/holdfastd $(if $(PATTERN),--pattern '$(PATTERN)')

conformance-cli: all
	@tests/peers/build build/peers
	@tests/peers/cli/run $(B)/holdfastctl

conformance-clients: all
	@tests/peers/clients/run $(B)/holdfastd $(if $(PATTERN),--pattern '$(PATTERN)')

conformance-gateway: all
	@tests/peers/build build/peers
	@tests/peers/gateway/run $(B)/holdfastd

conformance-compatibility: all
	@tests/peers/build build/peers
	@tests/peers/compatibility/record --check
	@tests/peers/compatibility/table --build $(B) --check

# docs/compatibility.md and the flags in docs/configuration.md anew: after a flag, method, metric or verb
# has changed.
.PHONY: compatibility
compatibility: all
	@tests/peers/compatibility/table --build $(B)
	@tests/peers/compatibility/flags --build $(B)

conformance-fuzz: all
	@tests/peers/build build/peers
	@tests/peers/fuzz/run $(B)/holdfastd -sequences $(SEQUENCES) -seed $(SEED)

conformance-age: $(B)/tests/peers/age/open
	@tests/peers/age/run $<

conformance-s3: $(B)/tests/unit/server/repository/repository_test
	@tests/peers/s3/run $<

$(B)/tests/peers/age/open: $(B)/obj/tests/peers/age/open.o $(LIB)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

OWN_SUITES := patroni vitess kubernetes programs tls h2spec
$(OWN_SUITES:%=conformance-%): conformance-%: all
	@tests/peers/$*/run $(B)/holdfastd

# Holdfast beside etcd, everything on the same two cores, in turn A B A B (docs/performance.md).
# PAIRS=, SECONDS= of each run, WORKLOADS='put-64 get-1000' or short or long, SCALE=0.1 of the long
# phase's data, ONLY=holdfast, TARGET=leader or all, ETCD= another reference, DIR= on a real disk,
# CORES=0,1, BASE_PORT=, TLS=1; WRITE=docs/performance.md puts the table there.
# build/perf/results.json has all results.
.PHONY: bench-compare
bench-compare: PAIRS   := 5
bench-compare: SECONDS := 10
bench-compare: SCALE   := 1
bench-compare: TARGET  := leader
bench-compare: DIR     := build/perf
bench-compare: all
	@$(if $(ETCD)$(filter holdfast,$(ONLY)),,$(MAKE) --no-print-directory peers)
	@tests/perf/compare --build $(B) --pairs $(PAIRS) --seconds $(SECONDS) --scale $(SCALE) \
		--target $(TARGET) --dir $(DIR) $(if $(ETCD),--etcd $(ETCD)) \
		$(if $(WORKLOADS),--workloads '$(WORKLOADS)') $(if $(ONLY),--only $(ONLY)) \
		$(if $(CORES),--cores $(CORES)) $(if $(BASE_PORT),--base-port $(BASE_PORT)) \
		$(if $(WRITE),--write $(WRITE)) $(if $(TLS),--tls)

# Three nodes alone on this machine: the main workloads, about two minutes.
.PHONY: bench
bench: all
	@tests/perf/bench $(B)

# Instructions per operation beside tests/perf/baseline; UPDATE=1 writes that anew. Needs valgrind,
# which is no part of `make deps`.
.PHONY: perf-check
perf-check: deps
	@$(MAKE) -s --no-print-directory $(B)/tests/perf/operations
	@CC='$(CC)' tests/perf/check $(B) $(if $(UPDATE),--update)

# End-to-end tests on a small and crowded machine (tools/make/small).
.PHONY: small
small: deps
	@$(MAKE) --no-print-directory e2e-bin
	@HOLDFAST_BUILD=$(B) tools/make/small $(PYTHON) -m pytest -q -p no:cacheprovider \
		-c tests/e2e/pytest.ini $(if $(TESTS),$(addprefix tests/e2e/,$(TESTS)),tests/e2e)

# What an idle node costs, and a start with many keys on disk.
SECONDS := 30
KEYS    := 1000000
.PHONY: measure
measure: deps
	@$(MAKE) --no-print-directory e2e-bin
	@HOLDFAST_BUILD=$(B) $(PYTHON) tests/e2e/measure.py $(SECONDS) $(KEYS)

# What many watches, leases and log-ins cost, and what they do to other clients: SCENES= names some.
.PHONY: crowds
crowds: deps
	@$(MAKE) --no-print-directory e2e-bin
	@HOLDFAST_BUILD=$(B) $(PYTHON) tests/e2e/crowds.py $(SCENES)

# Operations and recoveries with much data or load, and what writers notice: SCENES= names some.
.PHONY: full-size
full-size: deps
	@$(MAKE) --no-print-directory e2e-bin
	@HOLDFAST_BUILD=$(B) $(PYTHON) tests/e2e/full_size.py $(SCENES)

# Deliberate defects, one at a time, each to be caught by a checker (docs/mutants.md).
.PHONY: mutants
mutants: deps
	@tests/mutants/run

# One seed, whole members in virtual time: SEED=, NODES=, PROFILE=, SECONDS= of faults or STEPS= of
# the world, CLIENTS=, WITHOUT= faults; TRACE=1 shows it, MINIMISE=1 makes a failing run shorter,
# HISTORY=FILE has what the clients did, for holdfast-check.
PROFILE := usual
NODES   := 3
.PHONY: sim soak
sim:
	@$(MAKE) -s --no-print-directory $(B)/holdfast-sim
	@$(B)/holdfast-sim --seed $(SEED) --nodes $(NODES) --profile $(PROFILE) --seconds $(SECONDS) \
		$(if $(STEPS),--steps $(STEPS)) $(if $(CLIENTS),--clients $(CLIENTS)) \
		$(if $(WITHOUT),--without-fault $(WITHOUT)) $(if $(TRACE),--trace --plan) \
		$(if $(MINIMISE),--minimise) $(if $(HISTORY),--history $(HISTORY))

# New seeds of every profile on all cores.
soak: MINUTES := 30
soak:
	@$(MAKE) -s --no-print-directory $(B)/holdfast-sim
	@$(B)/holdfast-sim --minutes $(MINUTES) --mix --jobs $$(nproc) --seconds $(SECONDS) \
		--report build/soak-report.txt

# ---- installing ----

# Manual pages and completions are what the programs say of themselves.
PROGRAMS := holdfastd holdfastctl holdfast-bench holdfast-check
PAGES    := $(PROGRAMS:%=$(B)/man/%.1) $(B)/completion/bash $(B)/completion/zsh

$(B)/man/%.1: $(B)/% tools/make/manpage
	@mkdir -p $(@D)
	$(Q)tools/make/manpage $< $(VERSION) >$@

$(B)/completion/%: $(B)/holdfastctl
	@mkdir -p $(@D)
	$(Q)$< completion $* >$@

.PHONY: pages install deb test-package test-systemd
pages: $(PAGES)
	@:

# PREFIX= is where, SYSCONFDIR= where the configuration goes, DESTDIR= a root to put all that into.
PREFIX     := /usr/local
SYSCONFDIR := $(if $(filter /usr,$(PREFIX)),/etc,$(PREFIX)/etc)
install: all
	@$(MAKE) --no-print-directory pages
	@deploy/install $(B) $(PREFIX) $(SYSCONFDIR) $(DESTDIR)

# holdfast and holdfast-dbg for this Debian. The same sources make the same bytes, in any directory.
DEB_OPT := -O2 -g -ffile-prefix-map=$(CURDIR)=.
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || stat -c %Y Makefile)
deb:
	@tools/make/deps build
	@$(MAKE) --no-print-directory -j$$(nproc) B=build/deb OPT='$(DEB_OPT)' binaries pages
	@SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) deploy/deb/build build/deb $(VERSION) build

# Installs, starts, upgrades and purges that package in a scratch root. Needs to be root.
test-package: deb
	@HOLDFAST_BUILD=build $(PYTHON) -m pytest -q -p no:cacheprovider -c tests/e2e/pytest.ini \
		tests/package/test_package.py

# That package on three booted Debian systems. Needs to be root, and Debian's archive.
test-systemd: deb
	@tools/make/deps systemd
	@HOLDFAST_BUILD=build $(PYTHON) -m pytest -q -p no:cacheprovider -c tests/e2e/pytest.ini \
		tests/package/test_systemd.py

# A rolling upgrade from an older commit, back, and up again, under load. FROM= is the last one that
# people run.
FROM := d074ce4
.PHONY: test-upgrade
test-upgrade: e2e-bin
	@tests/upgrade/run $(B) $(FROM)

# The documents as a site with search, and what is published with a version.
.PHONY: docs release
docs: all
	@tools/make/deps docs
	@SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) tools/make/site $(B)

release: docs deb
	@SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) tools/make/release $(B) $(VERSION)

clean:
	rm -rf build

-include $(LIB_O:.o=.d) $(CTL_O:.o=.d) $(DEMO_O:.o=.d) $(CLIENT_O:.o=.d) $(SUPPORT_O:.o=.d) \
	$(BENCH_O:.o=.d) $(CHECK_O:.o=.d) $(SIM_LOAD_O:.o=.d) \
	$(UNIT_C:%.c=$(B)/obj/%.d) $(B)/obj/server/daemon/main.d $(COV_O:.o=.d) \
	$(COV_TEST:$(COV)/%=$(COV)/obj/tests/unit/raft/%.d) \
	$(B)/obj/tests/e2e/writers.d $(patsubst %.c,$(B)/obj/%.d,$(wildcard tests/faultfs/*.c)) $(SIM_O:.o=.d) $(CRASH_C:%.c=$(B)/obj/%.d) \
	$(B)/obj/jepsen/wire.d $(JEPSEN_LOAD_C:%.c=$(B)/obj/%.d) $(B)/obj/tests/peers/age/open.d \
	$(FUZZ_C:%.c=$(B)/obj/%.d) $(B)/obj/tests/fuzz/libfuzzer.d $(PERF_OPS_C:%.c=$(B)/obj/%.d)
