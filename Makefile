# `make help` lists the targets. What a target does beyond a line or two is a script in packaging/, tests/ or tools/.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# linux/amd64, linux/arm64 or linux/arm/v7; by default that of this machine, and for a release all three.
PLATFORM ?= native
PLATFORMS := $(if $(filter native,$(PLATFORM)),linux/amd64 linux/arm64 linux/arm/v7,$(PLATFORM))
# Programs and images for a platform that is named have a folder of their own, such as target/linux-arm64.
folder_of = target/$(subst /,-,$(1))
BINARIES := $(if $(filter native,$(PLATFORM)),target/release,$(call folder_of,$(PLATFORM)))
IMAGES := $(if $(filter native,$(PLATFORM)),target,$(BINARIES))/images

BED := tests/bed/bed.sh
PROGRAMS := kube-vip kube-vip-cloud-provider
VERSION := $(shell sed -n 's/^version = "\(.*\)"$$/\1/p' Cargo.toml)

.PHONY: help build demo demo-control-plane check test soak bench lint fuzz static images deb toolchain release publish release-page tag \
	tools manifests clean

help: ## this list
	@sed -n 's/^\([a-z-]*\):[^#]*## \(.*\)/make \1#\2/p' $(MAKEFILE_LIST) | awk -F '#' '{ printf "%-25s%s\n", $$1, $$2 }'

build: ## both programs for this machine, not optimised: target/build
	@packaging/static.sh native demo target/build $(PROGRAMS)
	@echo "built: $(PROGRAMS:%=target/build/%)"

demo: ## a real cluster gives a Service an address, and keeps it when a cable is pulled
	@tools/demo.sh demo

demo-control-plane: ## three control planes behind one address, and a cable is pulled
	@BED_CONTROL_PLANES=3 tools/demo.sh demo-control-plane

check: ## without root: format, clippy, unit tests, planner cases, repository checks, generated pages
	@tests/lint.sh rust
	@tests/test.sh rules "unit tests"

test: ## that, and simulations, the kernel, real peers and a real cluster
	@tests/test.sh

soak: ## more counts and other platforms; PART=seeds runs one part, PART=list names them
	@tests/soak.sh $(PART)

bench: export KUBE_VIP_BIN_DIR := $(CURDIR)/target/release
bench: export KUBE_VIP_IMAGES := $(CURDIR)/target/images
bench: ## how fast, how small: tables, and target/bench*.json
	@$(BED) build
	@tools/program.sh speaker >/dev/null && tests/released.sh last >/dev/null # the test cluster has no route to the outside
	@$(MAKE) --no-print-directory images tools
	@$(BED) run tests/on-bed.sh target/release/bench
	@BED_CONTROL_PLANES=3 $(BED) run tests/on-bed.sh target/release/bench

lint: ## format, clippy, documentation, shell scripts, workflows, licences
	@tests/lint.sh

fuzz: ## fuzzes every decoder for SECONDS_EACH (60); needs a nightly toolchain
	@tests/fuzz.sh $${SECONDS_EACH:-60}

static: ## the programs as they are released: target/release; with PLATFORM=linux/arm64, target/linux-arm64
	@packaging/static.sh $(PLATFORM) release $(BINARIES) $(PROGRAMS)

images: static ## both images: target/images; with PLATFORM=linux/arm64, target/linux-arm64/images
	@packaging/images.sh $(IMAGES) $(BINARIES)

deb: static ## the Debian package for hosts outside a cluster, in target/dist; PLATFORM as above
	@packaging/deb.sh $(BINARIES) target/dist

toolchain: ## installs the compilers for PLATFORM, or for all three
	@packaging/toolchain.sh $(PLATFORMS)

release: tag toolchain ## in target/dist, for REGISTRY: binaries, packages, multi-platform images, charts, manifests, SBOM, checksums
	@for platform in $(PLATFORMS); do $(MAKE) --no-print-directory static PLATFORM=$$platform; done
	@rm -rf target/dist
	@packaging/sbom.sh target/dist
	@packaging/release.sh target/dist $(foreach platform,$(PLATFORMS),$(call folder_of,$(platform)))

publish: tag ## pushes the images and charts of `make release` to REGISTRY
	@packaging/publish.sh target/dist

release-page: tag ## puts the files of `make release` on GitHub's page for the tag; needs gh
	@gh release create "v$(VERSION)" --verify-tag --title "$(VERSION)" --notes "What has changed is in CHANGELOG.md." target/dist/*

tag:
	@[[ $${TAG:-v$(VERSION)} == v$(VERSION) ]] || { echo "the tag $$TAG is not the version in Cargo.toml, v$(VERSION)" >&2; exit 1; }

tools: ## the programs of benchmarks and soak runs: target/release
	@packaging/static.sh native quick target/release bench allocator soak probe

manifests: ## writes the generated files in manifests/ again
	@packaging/manifests.sh

clean: ## removes what was built here; the cache of the test cluster stays
	@cargo clean
