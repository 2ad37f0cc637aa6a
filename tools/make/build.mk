# How sources are compiled, and the product's programs. Every object depends on this file, and on no
# other makefile.
#
# CC, AR, PKG_CONFIG, CPPFLAGS, CFLAGS, LDFLAGS and LDLIBS belong to the user, in the environment or on
# the command line. The makefiles add to the ALL_ variables instead.

VERSION := 1.0.0-rc.2
# The installed programs. The tarball of a release also has the demo.
PROGRAMS := holdfastd holdfastctl holdfast-bench

PKG_CONFIG ?= pkg-config
ifdef LIBFUZZER
override CC := clang-22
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
# The sanitizer does not see the accesses of an inlined memset or memcpy.
OPT    := -O1 -g1 -fsanitize=thread -fno-builtin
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
CFLAGS ?= -O2 -g
# Every release build is hardened, not only the package. The sanitizers have checks of their own,
# which FORTIFY_SOURCE would bypass. A distribution may have chosen its level already.
MACHINE := $(shell $(CC) -dumpmachine 2>/dev/null)
HARDEN := $(if $(findstring _FORTIFY_SOURCE,$(CPPFLAGS) $(CFLAGS)),,-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2) \
          -fstack-clash-protection $(if $(filter x86_64-%,$(MACHINE)),-fcf-protection) \
          $(if $(filter aarch64-%,$(MACHINE)),-mbranch-protection=standard)
endif

# Outside the release build, gcc loses track of value ranges and reports truncations that cannot happen.
NOWARN   := $(if $(SAN)$(TSAN)$(COVERAGE),-Wno-format-truncation)
GCC_WARN := -Wjump-misses-init $(NOWARN)
# The rows of our tables omit trailing fields that are zero. gcc accepts that in an indexed table.
# Constants are enumerators, also where they meet a double.
CLANG_WARN := -Wno-missing-field-initializers -Wno-enum-float-conversion
WARN := -Wall -Wextra -Wconversion -Wsign-conversion -Wshadow -Wswitch-enum -Wstrict-prototypes \
        -Wmissing-prototypes -Wvla $(if $(IS_CLANG),$(CLANG_WARN),$(GCC_WARN))
# Warnings are errors in development, but a newer compiler must not break a user's build.
USER_GOALS := all install clean deps demo test cluster certs forum
export WERROR ?= $(if $(filter-out $(USER_GOALS),$(MAKECMDGOALS)),-Werror)

LIBRARIES = CC='$(CC)' PKG_CONFIG='$(PKG_CONFIG)' tools/make/libraries
LIBRARY_CPPFLAGS := $(shell $(LIBRARIES) --cflags)
LIBRARY_LIBS     := $(shell $(LIBRARIES) --libs)

# Where llhttp is installed only as source, it becomes part of our library.
ifeq ($(filter -lllhttp,$(LIBRARY_LIBS)),)
LLHTTP_CPPFLAGS := -isystem /usr/share/include/llhttp -DLLHTTP_STRICT_MODE=1
LLHTTP_O        := $(addprefix $(B)/llhttp/,api.o http.o llhttp.o)
endif

# By default, gcc's { 0 } clears only the first member of a union. protobuf-c's code relies on it for all.
STANDARD := -std=gnu23 $(if $(IS_CLANG),,-fzero-init-padding-bits=all)

# Generated and third-party code is not held to our warnings.
GEN_CFLAGS   := $(STANDARD) $(OPT) $(HARDEN) -fstack-protector-strong -w $(LIBRARY_CPPFLAGS) $(CPPFLAGS) $(CFLAGS)
ALL_CPPFLAGS := -D_GNU_SOURCE -DHOLDFAST_VERSION='"$(VERSION)"' -I. -I$(B)/gen \
                --embed-dir=. --embed-dir=$(B)/gen $(LIBRARY_CPPFLAGS) $(CPPFLAGS)
ALL_CFLAGS   := $(STANDARD) $(OPT) $(HARDEN) -fstack-protector-strong -pthread $(WARN) $(WERROR) $(CFLAGS)
ALL_LDFLAGS  := $(OPT) -pthread -Wl,-z,relro,-z,now $(CFLAGS) $(LDFLAGS)
ALL_LDLIBS   := $(LIBRARY_LIBS) -lresolv -lm $(LDLIBS)

# For the programs of a release, against the libraries of tools/release/sysroot.
ifdef STATIC
ALL_CPPFLAGS += -DHOLDFAST_STATIC
ALL_LDLIBS   := -lcurl $(ALL_LDLIBS)
$(PROGRAMS:%=$(B)/%) $(B)/holdfast-demo: $(B)/obj/tools/release/runtime.o
$(PROGRAMS:%=$(B)/%) $(B)/holdfast-demo: private ALL_LDFLAGS += -static-pie \
	-Wl,--wrap=X509_get_default_cert_file,--wrap=X509_get_default_cert_dir
# Profile-guided optimisation (tools/release/train). Only branches are counted, since values include
# addresses. The seed and the function IDs would otherwise depend on the time and the directory.
$(B)/obj/%.o: private ALL_CFLAGS += -frandom-seed=$< --param=profile-func-internal-id=1
ifdef TRAIN
ALL_CFLAGS  += -fprofile-arcs -g0
ALL_LDFLAGS += -fprofile-arcs
else
ALL_CFLAGS  += -fprofile-use -fno-profile-values -fno-vpt -fprofile-partial-training -Wno-missing-profile
# The profile changes the inlining, and with it the guesses behind these warnings.
ALL_CFLAGS  += -Wno-maybe-uninitialized -Wno-format-truncation
# Only the server is optimised at link time, which would defeat the tests' --wrap.
ALL_CFLAGS  += -flto -ffat-lto-objects
ALL_LDFLAGS += -fno-lto
# With -flto, gcc records the working directory despite -ffile-prefix-map.
$(B)/obj/%.o: private override CC := PWD=/proc/self/cwd $(CC) -fdebug-prefix-map=/proc/self/cwd=.
$(B)/obj/tools/%.o $(B)/obj/tests/%.o: private ALL_CFLAGS += -fno-lto
$(B)/holdfastd: private ALL_LDFLAGS += -flto=auto
endif
endif

PRODUCT := base proto raft storage rpc client state backup server tools/ctl tools/bench

ifdef COVERAGE
$(foreach directory,$(PRODUCT),$(B)/obj/$(directory)/%.o): private ALL_CFLAGS += --coverage
ALL_LDFLAGS += --coverage -Wl,--undefined=__gcov_dump
endif

# $(B)/obj/settings records how the objects were built, so that a change of compiler or flags rebuilds
# them. `make install` uses the programs that are there, because sudo does not pass the flags on.
SETTINGS := tools/make/build.mk $(B)/obj/settings
RECORD   := $(strip $(COMPILER) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) $(LDLIBS))
ifneq ($(file <$(B)/obj/settings),$(RECORD))
ifeq ($(filter install,$(MAKECMDGOALS)),)
.PHONY: $(B)/obj/settings
endif
endif
$(B)/obj/settings: export RECORD := $(RECORD)
$(B)/obj/settings:
	@CC='$(CC)' tools/make/toolchain $(if $(IS_CROSS),cross,c)
	@mkdir -p $(@D)
	@printf '%s\n' "$$RECORD" >$@

# V=1 shows the commands.
Q := $(if $(V),,@)

# $(call objects,PATH...): an object for each C file that is named, or is below a named directory.
objects = $(patsubst %.c,$(B)/obj/%.o,$(sort $(shell find $(1) -name '*.c')))

define LINK
@mkdir -p $(@D)
$(Q)$(CC) $(ALL_LDFLAGS) -o $@ $^ $(ALL_LDLIBS)
endef

PROTOS   := $(wildcard proto/*.proto)
GEN_H    := $(PROTOS:proto/%.proto=$(B)/gen/%.pb-c.h)
GEN_O    := $(GEN_H:.h=.o)
DAEMON_O := $(call objects,server/daemon/main.c storage/store/lmdb_calls.c)
LIB_O    := $(filter-out $(DAEMON_O),$(call objects,base proto raft storage rpc client/*.c state backup server))
LIB      := $(B)/libholdfast.a
CTL_O    := $(call objects,tools/ctl client/library)
BENCH_O  := $(call objects,tools/bench)

$(B)/gen/%.pb-c.c $(B)/gen/%.pb-c.h: proto/%.proto
	@mkdir -p $(@D)
	$(Q)protoc -I proto --c_out=$(B)/gen $(notdir $<)

# The messages of the client API, as gRPC reflection serves them.
API_PROTOS := auth cluster election health lease lock maintenance incident operations quota reflection rpc usage watch

$(B)/gen/api.binpb: $(PROTOS) tools/make/build.mk
	@mkdir -p $(@D)
	$(Q)protoc -I proto --include_imports -o $@ $(API_PROTOS:=.proto)

$(B)/gen/%.pb-c.o: $(B)/gen/%.pb-c.c $(GEN_H) $(SETTINGS)
	$(Q)$(CC) -I$(B)/gen $(GEN_CFLAGS) -c -o $@ $<

$(B)/llhttp/%.o: /usr/share/llhttp/%.c /usr/share/include/llhttp/llhttp.h $(SETTINGS)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LLHTTP_CPPFLAGS) $(GEN_CFLAGS) -c -o $@ $<

$(B)/obj/%.o: %.c $(SETTINGS) | $(GEN_H)
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CPPFLAGS) $(ALL_CFLAGS) -MMD -MP -c -o $@ $<

$(B)/obj/server/services/reflection.o: $(B)/gen/api.binpb
$(B)/obj/rpc/http/http1.o: private ALL_CPPFLAGS += $(LLHTTP_CPPFLAGS)

$(LIB): $(LIB_O) $(GEN_O) $(LLHTTP_O)
	@rm -f $@
	$(Q)$(AR) qcsD $@ $^

$(B)/holdfastd: $(DAEMON_O) $(LIB)
	$(LINK)

$(B)/holdfastctl: $(CTL_O) $(LIB)
	$(LINK)

# holdfastctl has etcdutl's commands, too. Scripts call it by this name.
$(B)/etcdutl: $(B)/holdfastctl
	$(Q)ln -sf holdfastctl $@

$(B)/holdfast-bench: $(BENCH_O) $(LIB)
	$(LINK)

$(B)/holdfast-demo: $(call objects,examples/demo) $(LIB)
	$(LINK)

.PHONY: binaries
binaries: $(PROGRAMS:%=$(B)/%) $(B)/etcdutl
	@:
