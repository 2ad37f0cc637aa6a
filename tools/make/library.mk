# The C client library (client/library), in $(B)/lib. $(LIB) is the programs' internal archive.

# The ABI is experimental, so each minor release has its own.
SONAME := libholdfast.so.$(basename $(firstword $(subst -, ,$(VERSION))))
OBJCOPY ?= $(shell $(CC) -print-prog-name=objcopy)

PUBLIC_C := $(sort $(wildcard client/library/*.c)) \
	$(patsubst %,client/%.c,client dial h2 h2_call keep_alive methods_core socket stream watcher) \
	$(patsubst %,rpc/wire/%.c,addr tls tls_chain tls_context tls_files tls_limits tls_summary) \
	$(patsubst %,base/%.c,arena buffer error number prng thread timer) proto/etcd_error.c proto/pb_depth.c
PUBLIC_O := $(PUBLIC_C:%.c=$(B)/obj/pic/%.o) $(patsubst %,$(B)/obj/pic/%.pb-c.o,auth kv lease rpc user watch)
PUBLIC_LIBS := $(filter -L% -lprotobuf-c -lnghttp2 -lssl -lcrypto,$(LIBRARY_LIBS)) -pthread
# objcopy cannot hide the symbols of an object that is optimised at link time.
PIC := -fPIC -fno-lto

$(B)/obj/pic/%.pb-c.o: $(B)/gen/%.pb-c.c $(GEN_H) $(SETTINGS)
	@mkdir -p $(@D)
	$(Q)$(CC) -I$(B)/gen $(GEN_CFLAGS) $(PIC) -DNDEBUG -c -o $@ $<

$(B)/obj/pic/%.o: %.c $(SETTINGS) | $(GEN_H)
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CPPFLAGS) $(ALL_CFLAGS) $(PIC) -include client/library/embedded.h -MMD -MP -c -o $@ $<

# One object in which all other names are local, so that they cannot collide with an application's.
$(B)/obj/pic/holdfast.o: $(PUBLIC_O) tools/make/library.mk
	$(Q)$(CC) -r -nostdlib -o $@ $(PUBLIC_O)
	$(Q)$(OBJCOPY) --wildcard --keep-global-symbol='holdfast_*' $@

$(B)/lib/libholdfast.a: $(B)/obj/pic/holdfast.o
	@mkdir -p $(@D) && rm -f $@
	$(Q)$(AR) qcsD $@ $<

# OpenSSL keeps a callback into the library, so dlclose must not unmap it.
$(B)/lib/libholdfast.so: $(B)/obj/pic/holdfast.o
	@mkdir -p $(@D)
	$(Q)$(CC) $(filter-out -static -static-pie -pie -no-pie,$(ALL_LDFLAGS)) -shared \
		-Wl,-soname,$(SONAME),-z,nodelete -o $(@D)/$(SONAME) $< $(PUBLIC_LIBS)
	$(Q)ln -sf $(SONAME) $@

.PHONY: library-bin
library-bin: $(B)/lib/libholdfast.a $(B)/lib/libholdfast.so
	@:
