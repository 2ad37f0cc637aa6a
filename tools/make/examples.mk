##@ Trying it out

.PHONY: build-deps demo cluster certs forum

build-deps: ## install the compiler and the libraries
	@tools/make/deps build

demo: build-deps ## run three members, and kill the leader under load
	+@$(BUILD) binaries
	@$(B)/holdfast-demo

cluster: build-deps ## run three members on loopback until Ctrl-C
	+@$(BUILD) binaries
	@$(B)/holdfast-demo --cluster

certs: all ## create certificates for trying TLS locally, in build/certs
	@$(B)/holdfastctl certs $(B)/certs server=127.0.0.1,::1 root

forum: PORT := 8080
forum: ## run an example application on three members, at http://127.0.0.1:8080/
	@tools/make/deps build forum
	+@$(BUILD) binaries
	@HOLDFAST_BUILD=$(B) examples/forum/run --port $(PORT)
