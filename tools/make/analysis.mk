##@ Static analysis, data races and coverage (CONTRIBUTING.md)

.PHONY: compile_commands.json tidy test-clang test-musl test-tsan coverage coverage-raft

# The tools that read this file are based on clang, which does not know gcc-specific warnings.
compile_commands.json: $(GEN_H) ## the compilation database, for clangd and clang-tidy
	@tools/make/compile-commands clang-22 $(ALL_CPPFLAGS) $(LLHTTP_CPPFLAGS) -Iclient/library \
		$(filter-out $(GCC_WARN) -fzero-init-%,$(ALL_CFLAGS)) $(CLANG_WARN) >$@

tidy: have-tidy ## run clang-tidy on the product, or on T='FILE DIRECTORY...'
	+@$(BUILD) compile_commands.json
	@find $(or $(T),$(PRODUCT)) -name '*.c' | xargs -P $$(nproc) -n 8 \
		clang-tidy-22 --quiet --extra-arg=-fno-caret-diagnostics

test-clang: have-test-clang ## build the product and the tests with clang, and run the fast unit tests
	+@$(BUILD) CC=clang-22 B=build/clang unit-bin crash-bin fuzz-bin sim-bin e2e-bin
	@tests/run unit build/clang '*/!(slow_*)'

# ---- musl ----

# musl-gcc would run Debian's compiler.
test-musl: export REALGCC := gcc
MUSL_LIBRARIES := $(CURDIR)/build/musl/libraries

test-musl: have-test-musl ## build with musl, as on Alpine, and run end-to-end tests
	@nice tests/package/musl-libraries $(MUSL_LIBRARIES)
	+@PKG_CONFIG_PATH= PKG_CONFIG_LIBDIR=$(MUSL_LIBRARIES)/lib/pkgconfig $(BUILD) CC=musl-gcc B=build/musl \
		LDFLAGS=-Wl,-rpath,$(MUSL_LIBRARIES)/lib binaries library-bin build/musl/tests/e2e/writers
	@tests/run musl

# ---- ThreadSanitizer ----

# The unit tests that run the product's code on several threads.
THREADED_TESTS := rpc/loop/jobs rpc/wire/stream backup/repository/exec \
	storage/kv/concurrent storage/memory/memtable storage/memory/memtable_index \
	storage/memory/memtable_order

$(B)/tests/unit/threaded: private ALL_LDLIBS += -lcriterion
$(B)/tests/unit/threaded: $(call objects,$(THREADED_TESTS:%=tests/unit/%_test.c) tests/tsan/criterion.c) \
		$(B)/tests/libsupport.a $(LIB)
	$(LINK)

ifdef TSAN
$(B)/holdfastd $(B)/holdfastctl: $(call objects,tests/tsan/small_map.c)
$(B)/holdfastd $(B)/holdfastctl: private ALL_LDFLAGS += -Wl,--wrap=mdb_env_set_mapsize
endif

test-tsan: have-test-tsan ## look for data races with ThreadSanitizer, in unit and end-to-end tests
	+@$(BUILD) TSAN=1 \
		$(addprefix build/tsan/,tests/unit/threaded tests/e2e/writers holdfastd holdfastctl)
	@tests/run tsan

# ---- coverage ----

COVERAGE_BUILD = $(BUILD) COVERAGE=1 CC=gcc
COVERAGE_RESET = find build/cov -name '*.gcda' -delete

# A test failure, usually caused by the slow instrumented build, does not prevent the report.
coverage: private B := build/cov
coverage: have-e2e ## coverage by directory: all tests, or T= as for unit or e2e; FILES=DIRECTORY MISSED=1
	+@$(COVERAGE_BUILD) binaries \
		$(if $(T),$(if $(filter test_%,$(T)),e2e-bin,unit-bin),unit-bin sim-bin e2e-bin)
	@$(COVERAGE_RESET)
	-@case '$(T)' in \
	'') tests/run coverage ;; \
	test_*) $(PYTEST) 'tests/e2e/$(T)' ;; \
	*) tests/run unit build/cov '$(T)' ;; \
	esac
	@tools/make/coverage $(if $(FILES),--files $(FILES),$(PRODUCT)) $(if $(MISSED),--missed)

coverage-raft: have-coverage-raft ## check the coverage of raft/ by its own unit tests; MISSED=1 lists the gaps
	+@$(COVERAGE_BUILD) build/cov/tests/unit/raft
	@$(COVERAGE_RESET)
	@build/cov/tests/unit/raft --quiet
	@tools/make/coverage --files raft --min-lines 95 --min-branches 90 $(if $(MISSED),--missed)
