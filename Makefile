# Holdfast. `make help` lists the targets. Their rules are in tools/make, one file per subject.

.DEFAULT_GOAL := all
.SECONDARY:
.DELETE_ON_ERROR:

PYTHON := /usr/bin/python3
# Targets install their packages first, and what gets compiled depends on what is installed, so they
# build in a second invocation of make.
BUILD = $(MAKE) $(if $(V),,-s) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$(shell nproc))
# Two of those invocations would overwrite each other's files, so the goals of `make -j8 all test` run
# one after the other. Each still builds in parallel. Files and the *-bin targets are built directly.
ifneq ($(word 2,$(filter-out build/% %-bin,$(MAKECMDGOALS))),)
ifeq ($(MAKELEVEL),0)
.NOTPARALLEL:
endif
endif

include tools/make/build.mk
include tools/make/library.mk
include tools/make/examples.mk
include tools/make/test.mk
include tools/make/analysis.mk
include tools/make/cluster-test.mk
include tools/make/bench.mk
include tools/make/package.mk

##@ Building

.PHONY: check-libraries all help clean
check-libraries:
	@$(LIBRARIES) --check

all: check-libraries ## the programs, their manual pages and the C library, in build/
	+@$(BUILD) binaries library-bin $(if $(IS_CROSS),,manuals)

clean: ## remove build/
	rm -rf build

help:
	@awk -F ':.* ## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } \
		/^[a-z][a-z0-9_.-]*:.* ## / { printf "  make %-22s %s\n", $$1, $$2 }' \
		$(filter-out %.d,$(MAKEFILE_LIST))

-include $(shell find $(B)/obj -name '*.d' 2>/dev/null)
