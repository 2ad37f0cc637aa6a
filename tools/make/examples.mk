##@ Trying it out

.PHONY: demo cluster certs forum

demo: ## run three members, and kill the leader under load
	@tools/make/deps install build
	+@$(BUILD) binaries $(B)/holdfast-demo
	@$(B)/holdfast-demo

cluster: have-build ## run three members on loopback until Ctrl-C
	+@$(BUILD) binaries $(B)/holdfast-demo
	@$(B)/holdfast-demo --cluster

certs: all ## create certificates for trying TLS locally, in build/certs
	@$(B)/holdfastctl certs $(B)/certs server=127.0.0.1,::1 root

forum: PORT := 8080
forum: have-forum ## run an example application on three members, or CONTEXT=DIR, at http://127.0.0.1:8080/
	+@$(BUILD) binaries
	@HOLDFAST_BUILD=$(B) $(PYTHON) examples/forum/run --port $(PORT) $(if $(CONTEXT),--context '$(CONTEXT)')
