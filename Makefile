# The one door for people and CI: `make help` lists what it opens. What a target does beyond a line or two stands in
# tests/ as a script of its own.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# linux/amd64, linux/arm64 or linux/arm/v7; by default that of this machine.
PLATFORM ?= native

BED := tests/bed/bed.sh
PROGRAMS := kube-vip kube-vip-cloud-provider
# What the tests need to find the programs under test and their own.
export KUBE_VIP_BIN_DIR := $(CURDIR)/target/release

.PHONY: help build demo demo-control-plane test check lint soak bench static images deb release tools fuzz manifests clean

help: ## this list
	@sed -n 's/^\([a-z-]*\):[^#]*## \(.*\)/make \1#\2/p' $(MAKEFILE_LIST) | column -t -s '#'

build: ## both programs for this machine, quickly: target/build
	@tests/static.sh native quick target/build $(PROGRAMS)
	@echo "built: $(PROGRAMS:%=target/build/%)"

demo: ## a real cluster gives a Service an address, and keeps it when a cable is pulled
	@tests/demo.sh demo

demo-control-plane: ## three control planes behind one address, and a cable is pulled
	@BED_CONTROL_PLANES=3 tests/demo.sh demo-control-plane

test: ## everything: format, lints, unit, golden, simulation, kernel and cluster tests
	@tests/test.sh

check: ## a developer's loop: format, lints and unit tests of what changed
	@cargo fmt --all --check
	@cargo clippy --workspace --exclude fuzz --all-targets --locked -- -D warnings
	@cargo test --workspace --locked --quiet --lib

lint: ## format, clippy, documentation, shell scripts, licences
	@tests/lint.sh

soak: ## the long counts: SEEDS, STOPS, FAULTS, KILLS and CUTS; goes on where it was stopped
	@$(BED) need
	@$(MAKE) --no-print-directory images tools
	@$(BED) build
	@BED_CONTROL_PLANES=3 $(BED) run tests/on-bed.sh \
		cargo test --workspace --locked --test control_plane -- --test-threads=1
	@BED_CONTROL_PLANES=3 BED_PEERS=1 $(BED) run tests/on-bed.sh cargo test --workspace --locked --test kubeadm_guide
	@$(BED) run tests/on-bed.sh target/release/soak

bench: ## how fast, how small: tables, and target/bench*.json
	@$(BED) need
	@$(MAKE) --no-print-directory images tools
	@$(BED) build
	@$(BED) run tests/on-bed.sh target/release/bench
	@BED_CONTROL_PLANES=3 $(BED) run tests/on-bed.sh target/release/bench

images: static ## both images, as target/images/*.tar; PLATFORM=linux/arm64 for other machines
	@tests/images.sh

deb: static ## the Debian package for hosts outside a cluster, in target/dist; PLATFORM as above
	@tests/deb.sh target/release target/dist

release: deb ## all for a release page, in target/dist: binaries, images, package, checksums, SBOM; PLATFORM as above
	@tests/sbom.sh target/dist
	@tests/release.sh target/release target/dist

static: ## the programs as they are released, in target/release; PLATFORM as above
	@tests/static.sh $(PLATFORM) release target/release $(PROGRAMS)

tools: ## the programs that play against the bed
	@tests/static.sh native quick target/release bench allocator soak probe

fuzz: ## fuzzes every decoder for SECONDS each (60); needs a nightly toolchain
	@tests/fuzz.sh $${SECONDS_EACH:-60}

manifests: ## writes what is kept in manifests/ anew from the program
	@tests/manifests.sh

clean: ## removes what was built here; the cache of the bed stays
	@cargo clean
