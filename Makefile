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
# Of Cargo.toml. `make release` takes dist, which compiles longer.
PROFILE := release

BED := tests/bed/bed.sh
# Before each command that people run with sudo.
KEEP_OWNER := tools/keep-owner.sh
# For messages that tell the user how to run the command again.
export MAKE_GOALS := $(strip $(MAKECMDGOALS) $(MAKEOVERRIDES))
PROGRAMS := kube-vip kube-vip-cloud-provider kubectl-vip
VERSION := $(shell sed -n 's/^version = "\(.*\)"$$/\1/p' Cargo.toml)

.PHONY: help install uninstall build demo demo-control-plane check test test-extended gate soak bench lint fuzz static compilers buildah images deb toolchain release publish release-page tag \
	tools docs failover-chart manifests advisories clean

help: ## lists the targets
	@sed -n 's/^\([a-z-]*\):[^#]*## \(.*\)/make \1#\2/p' $(MAKEFILE_LIST) | awk -F '#' '{ printf "%-25s%s\n", $$1, $$2 }'

install: ## installs or upgrades on the current cluster: RANGE=FIRST-LAST, and NODES="root@n1 root@n2" or REGISTRY=HOST/PATH
	@manifests/install.sh

uninstall: ## removes both programs from the current cluster, and cleans its Services; deletes no Service and no pool
	@manifests/uninstall.sh

build: compilers ## builds both programs and the plugin for this machine, not optimised: target/build
	@tools/build.sh target/build $(PROGRAMS)
	@echo "built: $(PROGRAMS:%=target/build/%)"

demo: ## starts a test cluster, gives a Service an address, and shows failovers; needs root
	@$(KEEP_OWNER) tools/demo.sh demo

demo-control-plane: ## starts three control planes behind one address, and shows a failover; needs root
	@BED_CONTROL_PLANES=3 $(KEEP_OWNER) tools/demo.sh demo-control-plane

check: compilers ## format, clippy, and the unit tests; needs no root
	@tests/lint.sh format clippy
	@tests/test.sh --check

test: ## unit tests, a few seeds, a lab for each feature, and a real cluster; as root for all of them. ALL=1 adds test-extended, as CI does
	@$(KEEP_OWNER) tests/test.sh $(if $(filter 1,$(ALL)),--all) $(if $(PART),--only $(PART))

test-extended: ## the other labs and clusters, more seeds, the upgrade from the last release, packaging, lints
	@$(KEEP_OWNER) tests/test.sh --extended

gate: ## ends a round of work: the variants and seeds that CI leaves out, GitOps tools, three walks; goes on where it was stopped
	@$(KEEP_OWNER) tests/gate.sh $(PART)

soak: ## long test runs and other platforms; PART=seeds runs one part, PART=list names them
	@$(KEEP_OWNER) tests/soak.sh $(PART)

bench: ## measures and prints the table of the README; PART=balancer runs one part, PART=list names them; results: target/bench
	@$(KEEP_OWNER) tools/bench.sh $(PART)

lint: ## checks format, clippy, documentation, shell scripts, workflows, licences
	@tests/lint.sh

advisories: ## checks the dependencies for known vulnerabilities; needs the internet
	@"$$(tools/program.sh cargo-deny)" --locked check advisories

fuzz: ## fuzzes every decoder for SECONDS_EACH (60); needs a nightly toolchain
	@tests/fuzz.sh $${SECONDS_EACH:-60}

static: compilers ## builds optimised static programs: target/release; with PLATFORM=linux/arm64, target/linux-arm64
	@packaging/static.sh $(PLATFORM) $(PROFILE) $(BINARIES) $(PROGRAMS)

# These two refuse before minutes of compiling.
compilers:
	@lacking=$$(packaging/compilers.sh $(PLATFORM)) || { echo "$$lacking" | sed -n 's/^./This machine lacks &/p' >&2; exit 1; }

buildah:
	@packaging/images.sh --check

images: buildah static ## builds both images: target/images; with PLATFORM=linux/arm64, target/linux-arm64/images
	@packaging/images.sh $(IMAGES) $(BINARIES)

deb: static ## builds the Debian package for hosts outside a cluster, in target/dist; PLATFORM=linux/arm64 for another processor
	@packaging/deb.sh $(BINARIES) target/dist

toolchain: ## installs the compilers for PLATFORM, or for all three
	@packaging/toolchain.sh $(PLATFORMS)

release: tag buildah toolchain ## builds binaries, packages, images, charts, manifests, SBOM and checksums for REGISTRY: target/dist
	@for platform in $(PLATFORMS); do $(MAKE) --no-print-directory static PLATFORM=$$platform PROFILE=dist; done
	@packaging/smoke-test.sh $(foreach platform,$(PLATFORMS),$(call folder_of,$(platform)))
	@rm -rf target/dist
	@packaging/sbom.sh target/dist
	@packaging/release.sh target/dist $(foreach platform,$(PLATFORMS),$(call folder_of,$(platform)))

publish: tag ## pushes the images and charts of `make release` to REGISTRY
	@packaging/publish.sh target/dist

release-page: tag ## uploads the files of `make release` to a GitHub release; needs gh
	@gh release create "v$(VERSION)" --verify-tag --title "$(VERSION)" --notes "What has changed is in CHANGELOG.md." target/dist/*

tag:
	@[[ $${TAG:-v$(VERSION)} == v$(VERSION) ]] || { echo "the tag $$TAG is not the version in Cargo.toml, v$(VERSION)" >&2; exit 1; }

tools: ## builds the programs that run benchmarks and soak tests: target/release
	@packaging/static.sh native quick target/release bench allocator soak probe

docs: ## builds the site of the manual: target/docs
	@tools/docs.sh

failover-chart: ## draws docs/images/failover-times.svg from the last `make bench PART=cables`
	@tools/build.sh target/build failover-chart
	@target/build/failover-chart target/bench/cables.json >target/failover-times.svg
	@mv target/failover-times.svg docs/images/

manifests: ## regenerates the generated files in manifests/
	@packaging/manifests.sh

clean: ## removes what was built here; the cache of the test cluster stays
	@cargo clean
