##@ Benchmarks (docs/internals/benchmarks.md)

.PHONY: bench $(addprefix bench-,local compare idle scalability full-size large-data) perf-check

bench: bench-$(or $(MODE),local) ## the main workloads; or MODE=compare (with etcd), idle, scalability, full-size, large-data

bench-local: all
	@tests/perf/bench $(B)

# Compares a release build's throughput, latency and CPU time with etcd.
# The two servers alternate on the same cores. Besides the defaults below:
#   WORKLOADS='put-64 get-1000', short, long, sustained or methods    ONLY=holdfast    ETCD=another reference
#   CORES=0,1    TLS=yes or no, instead of both    WRITE=1 updates the documentation
# SCALE= multiplies the data of the long and sustained workloads, and STRETCH= the duration of the latter.
# DIR= should be on a real disk; it also keeps the data sets.
bench-compare: PAIRS   := 3
bench-compare: SECONDS := 5
bench-compare: SCALE   := 1
bench-compare: STRETCH := 1
bench-compare: TARGET  := leader
bench-compare: DIR     := build/perf
bench-compare: RESULTS := build/perf/results.json
bench-compare: have-bench-compare all
	+@$(BUILD) static-$(HOST_ARCH)
	+@$(BUILD) $(B)/jepsen/wire $(B)/tests/clouddisk/clouddisk $(if $(ETCD)$(filter holdfast,$(ONLY)),,peers)
	@tests/perf/compare --build $(B) --server build/$(HOST_ARCH)/holdfastd \
		--pairs $(PAIRS) --seconds $(SECONDS) --scale $(SCALE) --stretch $(STRETCH) \
		--target $(TARGET) --dir $(DIR) --results $(RESULTS) $(if $(ETCD),--etcd $(ETCD)) \
		$(if $(WORKLOADS),--workloads '$(WORKLOADS)') $(if $(ONLY),--only $(ONLY)) \
		$(if $(CORES),--cores $(CORES)) \
		$(if $(WRITE),--write) $(if $(TLS),--tls $(TLS))

$(B)/tests/clouddisk/clouddisk: private ALL_LDLIBS += -lfuse3
$(B)/tests/clouddisk/clouddisk: $(call objects,tests/clouddisk) $(LIB)
	$(LINK)

# This program measures complete members in the simulator.
$(B)/tests/perf/operations: private ALL_LDFLAGS += $(SIM_WRAP) $(NEXT_WRAP)
$(B)/tests/perf/operations: private ALL_LDLIBS += -lcriterion
$(B)/tests/perf/operations: $(call objects,tests/perf) $(call without_main,$(SIM_O)) \
		$(B)/tests/libsupport.a $(LIB)
	$(LINK)

perf-check: have-perf-check ## compare instruction counts with the baseline (needs valgrind); UPDATE=1 rewrites it
	+@$(BUILD) $(B)/tests/perf/operations
	@CC='$(CC)' tests/perf/check $(B) $(if $(UPDATE),--update)

# The cost of an idle cluster, and startup time with KEYS=1000000.
bench-idle: SECONDS := 30
bench-idle: KEYS    := 1000000
bench-idle: e2e-tools
	@HOLDFAST_BUILD=$(B) tests/e2e/measure.py $(SECONDS) $(KEYS)

# A million watches, 100,000 expiring leases, 500 logins a second: T=NAME.
bench-scalability: e2e-tools
	@HOLDFAST_BUILD=$(B) tests/e2e/scalability.py $(T)

# Replace, snapshot, restore and migrate 1 GB under load: T=NAME.
bench-full-size: e2e-tools
	@HOLDFAST_BUILD=$(B) tests/e2e/full_size.py $(T)

# Churn, restart, join, back up and restore GB=30 in 1 GiB of memory; needs root.
bench-large-data: GB := 30
bench-large-data: e2e-tools
	@HOLDFAST_BUILD=$(B) tests/e2e/large_data.py $(GB)
