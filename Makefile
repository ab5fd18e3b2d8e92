# Every target stands for one script or program; each can be run by itself, from any folder.

PREFIX ?= /usr/local
DESTDIR ?=

# ARCH counts only on the command line: other tools leave a variable of that name in the environment.
ARCH :=
machine := $(shell uname -m)
target := $(or $(subst amd64,x86_64,$(subst arm64,aarch64,$(ARCH))),$(machine))
ifeq ($(machine) $(target),x86_64 aarch64)
cross := cross
programs := GOTUNNEL_PROGRAMS=bin/arm64
else ifneq ($(target),$(machine))
$(error ARCH=$(ARCH) cannot be built on $(machine); use ARCH=arm64 on x86-64, or leave it out)
endif

# As scripts/environment.sh sets it.
export PATH := $(CURDIR)/.build-toolchain/bin:$(PATH):/usr/sbin:/sbin
# sudo asks once for all steps of a target (scripts/as-root).
export GOTUNNEL_MAKE_PID := $(shell echo $$PPID)

# Sets up for the build and for these groups at once, so that no obstacle is reported after the build. Then builds the
# products in the second argument, or all.
release_build = scripts/setup build $(cross) $(1) && scripts/build $(cross:%=--%) $(2)
# The installed daemons are symbolic links to gotunnelctl.
packaged := gotunnelctl gotunnel-chaos

.PHONY: help setup build demo demo-kubernetes test test-all test-compat test-platforms test-kubernetes test-conformance bench microbench profile continuity cluster chaos chaos-long chaos-mutants simulate simulate-long mutants test-systemd upgrade lint clean install uninstall packages deb tarball image release repository deb-upgrade

help:  ## lists the targets (this text)
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup:  ## installs missing dependencies, or says what to install
	@scripts/setup

build:  ## builds the release programs into ./bin (ARCH=arm64: into ./bin/arm64; also for packages, deb, tarball and image)
	@$(call release_build)

demo:  ## three servers and a client: a link breaks, the leader is killed; a minute after the build
	@scripts/setup build demo
	@scripts/build --debug gotunnelctl
	@demo/run --programs .build/debug

demo-kubernetes:  ## workers behind NAT join a kubeadm cluster on this machine, and their pods talk (uses sudo)
	@scripts/setup kubernetes
	@scripts/build --debug gotunnelctl
	@GOTUNNEL_PROGRAMS=.build/debug scripts/as-root cluster/lab/demo

test:  ## lint, unit and main integration tests, and a short path through each part (docs/development/testing.md)
	@scripts/setup test
	@scripts/test

test-all:  ## runs every suite: also release, sanitizer, fuzzing, mutants, the full lab, test-compat
	@scripts/setup ci packages dashboard image cross guest conformance
	@scripts/test all

test-compat:  ## runs this version beside each compatible release, and upgrades from it under traffic
	@scripts/setup compat
	@scripts/test compat

test-platforms:  ## runs a tunnel with glibc 2.34, with an emulated arm64 client, and under an old systemd (needs root)
	@scripts/setup ci cross
	@scripts/test platforms

test-kubernetes:  ## tests a kubeadm cluster with three controllers and workers behind NAT (needs root)
	@$(call release_build,kubernetes bench)
	@scripts/test --no-build kubernetes-full

test-conformance:  ## runs Kubernetes' own end-to-end tests with pods on workers, 25 minutes (needs root)
	@scripts/setup kubernetes conformance
	@scripts/test conformance

test-systemd:  ## tests services, watchdog and upgrades under a real systemd (needs root)
	@scripts/setup ci
	@scripts/test systemd upgrade

upgrade:  ## upgrades and restarts a server with 5000 streams (needs root for restart)
	@$(call release_build,deb-upgrade)
	@scripts/rehearse-upgrade exec --streams 5000 --who both
	@scripts/rehearse-upgrade restart --streams 5000 --limit 2000

bench:  ## measures beside HAProxy, wireguard-go and OpenVPN, 40 minutes (BENCH="--all", "--only bulk", ...)
	@$(call release_build,bench)
	@bench/run $(BENCH)

microbench:  ## times the frame codec, the session and the registry without sockets (MICROBENCH="--filter ACK ...")
	@scripts/setup build
	@scripts/build Microbenchmarks
	@.build-release/release/Microbenchmarks times $(MICROBENCH)

profile:  ## profiles client and server under each load (needs root)
	@$(call release_build,bench profile)
	@bench/profile

continuity:  ## removes servers under traffic and checks what clients notice (CONTINUITY="--only kill ...")
	@$(call release_build,continuity)
	@bin/gotunnel-chaos continuity $(CONTINUITY)

cluster:  ## kills, stops and cuts off servers of a cluster and measures it (CLUSTER="--only leader ...")
	@$(call release_build,continuity)
	@bin/gotunnel-chaos cluster $(CLUSTER)

chaos:  ## injects faults under apiserver traffic: six scenarios in about six minutes
	@$(call release_build,chaos)
	@scripts/chaos short

chaos-long:  ## everything at once for an hour, and every scenario for two minutes (needs root for all)
	@$(call release_build,chaos ci)
	@scripts/build --debug
	@scripts/chaos long

chaos-mutants:  ## breaks the programs on purpose: a scenario must catch each bug
	@scripts/setup chaos ci
	@scripts/build
	@scripts/build --debug
	@scripts/chaos mutants

simulate: build  ## runs simulated clusters under faults (SIMULATE="--seeds 300 ...")
	@bin/gotunnel-chaos simulate $(SIMULATE)

simulate-long: build  ## the same for 2000 seeds, and 100 servers for 100 seeds
	@bin/gotunnel-chaos simulate --seeds 2000
	@bin/gotunnel-chaos simulate --seeds 100 --nodes 100 --minutes 1

mutants:  ## injects known bugs into the cluster code: the simulator must catch each
	@scripts/setup build
	@scripts/mutants

lint:  ## checks formatting, syntax and types
	@scripts/setup lint
	@scripts/lint

install:  ## installs programs, units and documentation below PREFIX (/usr/local)
	@DESTDIR="$(DESTDIR)" PREFIX="$(PREFIX)" scripts/install-files install

uninstall:  ## removes what install has installed; configuration and state stay
	@DESTDIR="$(DESTDIR)" PREFIX="$(PREFIX)" scripts/install-files uninstall

packages:  ## makes the Debian packages for controllers and workers in ./dist (VERSION=0.9.1)
	@$(call release_build,deb,gotunnelctl)
	@$(programs) VERSION="$(VERSION)" scripts/make-deb server client

deb:  ## makes those, and the chaos harness's package
	@$(call release_build,deb,$(packaged))
	@$(programs) VERSION="$(VERSION)" scripts/make-deb

tarball:  ## makes a tarball with an installer in ./dist, for other distributions
	@$(call release_build,,$(packaged))
	@$(programs) VERSION="$(VERSION)" scripts/make-tarball

image:  ## builds the client's container image into ./dist (IMAGE=registry.example.com/gotunnel-client:0.9.0)
	@$(call release_build,image,gotunnelctl)
	@$(programs) IMAGE="$(IMAGE)" scripts/make-image

release:  ## makes the packages, tarballs and images for x86-64 and arm64, and SHA256SUMS, in ./dist/release
	@scripts/setup deb image cross
	@scripts/build $(packaged)
	@scripts/build --cross
	@VERSION="$(VERSION)" IMAGE="$(IMAGE)" scripts/make-release bin bin/arm64

repository:  ## adds the packages in ./dist to a signed apt repository (REPOSITORY=DIR REPOSITORY_URL=... SIGNING_KEY=...)
	@scripts/setup repository
	@scripts/make-repository

deb-upgrade:  ## upgrades the packages under traffic and a real systemd (DEB_UPGRADE="--from OLD.deb ...")
	@$(call release_build,deb-upgrade)
	@scripts/as-root /usr/bin/pytest-3 -c pytest.ini Tests/System/packages -k chosen_releases $(DEB_UPGRADE)

clean:  ## removes everything that was built
	rm -rf .build .build-* Fuzz/.build Fuzz/.build-* bin dist
