# How sources are compiled, and the product's programs. Every object depends on this file, and on no
# other makefile.

VERSION := 0.9.0

ifeq ($(origin CC),default)
CC := gcc
endif
ifdef LIBFUZZER
override CC := clang
endif
COMPILER := $(shell $(CC) --version 2>/dev/null | head -n 1)
IS_CLANG := $(findstring clang,$(COMPILER))

# Each variant has its own directory, $(B).
ifdef LIBFUZZER
# For `make fuzz`, with line coverage.
B      := build/fuzz
OPT    := -O1 -g1 -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all \
          -fno-omit-frame-pointer -fprofile-instr-generate -fcoverage-mapping
else ifdef TSAN
B      := build/tsan
OPT    := -O1 -g1 -fsanitize=thread
else ifdef COVERAGE
B      := build/cov
OPT    := -O0 -g1
else ifdef SAN
B      := build/san
# -g1 is enough for line numbers in reports, and halves the size of objects.
OPT    := -O1 -g1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer
# gcc defines this macro itself.
OPT    += $(if $(IS_CLANG),-D__SANITIZE_ADDRESS__)
else
B      := build
OPT    := -O2 -g
# Every release build is hardened, not only the package. The sanitizers have checks of their own,
# which FORTIFY_SOURCE would bypass.
HARDEN := -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 -fstack-clash-protection \
          $(if $(filter x86_64-%,$(shell $(CC) -dumpmachine 2>/dev/null)),-fcf-protection)
endif

# Outside the release build, gcc loses track of value ranges and reports truncations that cannot happen.
NOWARN   := $(if $(SAN)$(TSAN)$(COVERAGE),-Wno-format-truncation)
GCC_WARN := -Wjump-misses-init $(NOWARN)
# The rows of our tables omit trailing fields that are zero. gcc accepts that in an indexed table.
CLANG_WARN := -Wno-missing-field-initializers
WARN     := -Wall -Wextra -Wconversion -Wsign-conversion -Wshadow -Wswitch-enum -Wstrict-prototypes \
            -Wmissing-prototypes -Wvla -Werror $(if $(IS_CLANG),$(CLANG_WARN),$(GCC_WARN))
CPPFLAGS := -D_GNU_SOURCE -DHOLDFAST_VERSION='"$(VERSION)"' -I. -I$(B)/gen
CFLAGS   := -std=gnu17 $(OPT) $(HARDEN) -fstack-protector-strong -pthread $(WARN)
# Generated and third-party code is not held to our warnings.
GEN_CFLAGS := -std=gnu17 $(OPT) $(HARDEN) -fstack-protector-strong -w
LDFLAGS  := $(OPT) -pthread -Wl,-z,relro,-z,now

# llhttp is the system's library where there is one. Debian 12 has only its source, in node-llhttp.
ifeq ($(shell pkg-config --exists libllhttp 2>/dev/null && echo found),found)
LLHTTP_CPPFLAGS := $(shell pkg-config --cflags libllhttp)
LLHTTP_LIBS     := $(shell pkg-config --libs libllhttp)
else
LLHTTP_CPPFLAGS := -isystem /usr/share/include/llhttp -DLLHTTP_STRICT_MODE=1
LLHTTP_O        := $(addprefix $(B)/llhttp/,api.o http.o llhttp.o)
endif
LDLIBS := -lresolv -luring -llmdb -lprotobuf-c -lnghttp2 $(LLHTTP_LIBS) -lwslay -lyaml -lxxhash -lz \
          -lzstd -lssl -lcrypto -lcrypt -lm

PRODUCT := base proto raft storage rpc server $(addprefix tools/,client ctl bench check)

ifdef COVERAGE
$(foreach directory,$(PRODUCT),$(B)/obj/$(directory)/%.o): private CFLAGS += --coverage
LDFLAGS += --coverage -Wl,--undefined=__gcov_dump
endif

# $(B)/obj/compiler names the compiler that built the objects, so that a change of CC rebuilds them.
SETTINGS := tools/make/build.mk $(B)/obj/compiler
ifneq ($(file <$(B)/obj/compiler),$(COMPILER))
.PHONY: $(B)/obj/compiler
endif
$(B)/obj/compiler:
	@mkdir -p $(@D)
	@echo '$(COMPILER)' >$@

# V=1 shows the commands.
Q := $(if $(V),,@)

# $(call objects,PATH...): an object for each C file that is named, or is below a named directory.
objects = $(patsubst %.c,$(B)/obj/%.o,$(sort $(shell find $(1) -name '*.c')))

define LINK
@mkdir -p $(@D)
$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)
endef

PROTOS   := $(wildcard proto/*.proto)
GEN_H    := $(PROTOS:proto/%.proto=$(B)/gen/%.pb-c.h)
GEN_O    := $(GEN_H:.h=.o)
DAEMON_O := $(call objects,server/daemon/main.c storage/store/lmdb_calls.c)
LIB_O    := $(filter-out $(DAEMON_O),$(call objects,base proto raft storage rpc server))
LIB      := $(B)/libholdfast.a
CLIENT_O := $(call objects,tools/client)
CTL_O    := $(call objects,tools/ctl)
BENCH_O  := $(call objects,tools/bench)
CHECK_O  := $(call objects,tools/check)

$(B)/gen/%.pb-c.c $(B)/gen/%.pb-c.h: proto/%.proto
	@mkdir -p $(@D)
	$(Q)protoc-c -I proto --c_out=$(B)/gen $(notdir $<)

# The messages of the client API, as gRPC reflection serves them.
API_PROTOS := auth cluster election health lease lock maintenance operations reflection rpc watch

$(B)/gen/api.binpb: $(PROTOS) tools/make/build.mk
	@mkdir -p $(@D)
	$(Q)protoc-c -I proto --include_imports -o $@ $(API_PROTOS:=.proto)

$(B)/gen/%.pb-c.o: $(B)/gen/%.pb-c.c $(GEN_H) $(SETTINGS)
	$(Q)$(CC) -I$(B)/gen $(GEN_CFLAGS) -c -o $@ $<

$(B)/llhttp/%.o: /usr/share/llhttp/%.c /usr/share/include/llhttp/llhttp.h $(SETTINGS)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LLHTTP_CPPFLAGS) $(GEN_CFLAGS) -c -o $@ $<

$(B)/obj/%.o: %.c $(SETTINGS) | $(GEN_H)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<

# The assembler embeds these files, so the compiler does not list them as dependencies.
$(B)/obj/server/services/reflection.o: $(B)/gen/api.binpb
$(B)/obj/server/monitor/console/console.o: docs/runbook.md $(filter-out %.c %.h,$(wildcard server/monitor/console/*))

$(B)/obj/rpc/http/http1.o: private CPPFLAGS += $(LLHTTP_CPPFLAGS)

$(LIB): $(LIB_O) $(GEN_O) $(LLHTTP_O)
	@rm -f $@
	$(Q)ar qcs $@ $^

$(B)/holdfastd: $(DAEMON_O) $(LIB)
	$(LINK)

$(B)/holdfastctl: $(CTL_O) $(CLIENT_O) $(LIB)
	$(LINK)

# holdfastctl has etcdutl's commands, too. Scripts call it by this name.
$(B)/etcdutl: $(B)/holdfastctl
	$(Q)ln -sf holdfastctl $@

$(B)/holdfast-bench: $(BENCH_O) $(CLIENT_O) $(LIB)
	$(LINK)

$(B)/holdfast-check: $(CHECK_O) $(LIB)
	$(LINK)

.PHONY: binaries
binaries: $(B)/holdfastd $(B)/holdfastctl $(B)/etcdutl $(B)/holdfast-check $(B)/holdfast-bench
	@:
