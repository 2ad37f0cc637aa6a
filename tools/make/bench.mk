##@ Benchmarks (docs/internals/benchmarks.md)

.PHONY: bench bench-compare perf-check measure scalability full-size large-data

bench: all ## the main workloads on three local members; about two minutes
	@tests/perf/bench $(B)

# The two servers alternate on the same cores. Besides the defaults below:
#   WORKLOADS='put-64 get-1000', short or long    ONLY=holdfast    ETCD=another reference
#   CORES=0,1    BASE_PORT=    TLS=yes or no, instead of both    WRITE=1 updates the documentation
# SCALE= multiplies the data of the long workloads. DIR= should be on a real disk; it receives
# results.json.
bench-compare: PAIRS   := 3
bench-compare: SECONDS := 5
bench-compare: SCALE   := 1
bench-compare: TARGET  := leader
bench-compare: DIR     := build/perf
bench-compare: all ## compare a release build's throughput, latency and CPU time with etcd
	+@$(BUILD) static-$(HOST_ARCH)
	+@$(BUILD) $(B)/jepsen/wire $(if $(ETCD)$(filter holdfast,$(ONLY)),,peers)
	@tests/perf/compare --build $(B) --server build/$(HOST_ARCH)/holdfastd \
		--pairs $(PAIRS) --seconds $(SECONDS) --scale $(SCALE) \
		--target $(TARGET) --dir $(DIR) $(if $(ETCD),--etcd $(ETCD)) \
		$(if $(WORKLOADS),--workloads '$(WORKLOADS)') $(if $(ONLY),--only $(ONLY)) \
		$(if $(CORES),--cores $(CORES)) $(if $(BASE_PORT),--base-port $(BASE_PORT)) \
		$(if $(WRITE),--write) $(if $(TLS),--tls $(TLS))

# This program measures complete members in the simulator.
$(B)/tests/perf/operations: private ALL_LDFLAGS += $(SIM_WRAP) $(NEXT_WRAP)
$(B)/tests/perf/operations: private ALL_LDLIBS += -lcriterion
$(B)/tests/perf/operations: $(call objects,tests/perf) $(call without_main,$(SIM_O)) \
		$(B)/tests/libsupport.a $(LIB)
	$(LINK)

perf-check: deps ## compare instruction counts with the baseline (needs valgrind); UPDATE=1 rewrites it
	+@$(BUILD) $(B)/tests/perf/operations
	@CC='$(CC)' tests/perf/check $(B) $(if $(UPDATE),--update)

measure: SECONDS := 30
measure: KEYS    := 1000000
measure: e2e-tools ## the cost of an idle cluster, and startup time with KEYS=1000000
	@HOLDFAST_BUILD=$(B) tests/e2e/measure.py $(SECONDS) $(KEYS)

scalability: e2e-tools ## a million watches, 100,000 expiring leases, 500 logins a second: T=NAME
	@HOLDFAST_BUILD=$(B) tests/e2e/scalability.py $(T)

full-size: e2e-tools ## replace, snapshot, restore and migrate 1 GB under load: T=NAME
	@HOLDFAST_BUILD=$(B) tests/e2e/full_size.py $(T)

large-data: GB := 30
large-data: e2e-tools ## churn, restart, join, back up and restore GB=30 in 1 GiB of memory; needs root
	@HOLDFAST_BUILD=$(B) tests/e2e/large_data.py $(GB)
