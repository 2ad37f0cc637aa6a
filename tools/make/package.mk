##@ Installing and releasing (docs/install.md)

.PHONY: manuals install deb test-package test-systemd docs release

# Manual pages and shell completions are generated from the programs' own help.
PROGRAMS := holdfastd holdfastctl holdfast-bench holdfast-check

$(B)/man/%.1: $(B)/% tools/make/manpage
	@mkdir -p $(@D)
	$(Q)tools/make/manpage $< $(VERSION) >$@

$(B)/completion/%: $(B)/holdfastctl
	@mkdir -p $(@D)
	$(Q)$< completion $* >$@

manuals: $(PROGRAMS:%=$(B)/man/%.1) $(B)/completion/bash $(B)/completion/zsh
	@:

PREFIX     := /usr/local
SYSCONFDIR := $(if $(filter /usr,$(PREFIX)),/etc,$(PREFIX)/etc)
install: all ## install programs, manuals and the service: PREFIX=/usr/local SYSCONFDIR= DESTDIR=
	+@$(BUILD) manuals
	@deploy/install $(B) $(PREFIX) $(SYSCONFDIR) $(DESTDIR)

# Packages are reproducible: the same sources give the same bytes, in any directory.
DEB_OPT := -O2 -g -ffile-prefix-map=$(CURDIR)=.
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || stat -c %Y Makefile)
deb: build-deps ## build the Debian packages, build/holdfast_*.deb
	+@$(BUILD) B=build/deb OPT='$(DEB_OPT)' binaries manuals
	@SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) deploy/deb/build build/deb $(VERSION) build

test-package: deps deb ## install, upgrade and purge them in a scratch root; needs root
	@$(PYTEST) tests/package/test_package.py

test-systemd: deb ## follow docs/install.md on three booted Debian systems; needs root
	@tools/make/deps test systemd
	@$(PYTEST) tests/package/test_systemd.py

docs: all ## build the documentation site, build/site/html/index.html
	@tools/make/deps docs
	@SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) tools/make/site $(B)

release: docs deb ## collect sources, packages and documentation in build/release
	@SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) tools/make/release $(B) $(VERSION)
