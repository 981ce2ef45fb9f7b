# dfs: a distributed store for objects, file systems and disks.  `make help` lists the targets.
PREFIX ?= /usr/local
prefix ?= $(PREFIX)
CC ?= gcc
V ?= 0
Q := $(if $(filter 1,$(V)),,@)
B ?= build/release
VARIANT ?=

PKGS := libevent_core leveldb libsodium openssl libnghttp2 libprotobuf-c jansson zlib
PKG_CFLAGS := $(shell pkg-config --cflags libnghttp2 libprotobuf-c jansson zlib libsodium openssl 2>/dev/null; \
	pkg-config --cflags raft 2>/dev/null)
# C-Raft is linked statically, so that dfs never loads Debian 12's version 0.15, which loses committed entries.
RAFT_LIBS ?= $(shell pkg-config --libs-only-L raft 2>/dev/null) -l:libraft.a
HAVE_RAFT := pkg-config --exists 'raft >= 0.22.1 raft < 0.23' 2>/dev/null
LIBS := $(RAFT_LIBS) -levent_core -lleveldb -lsodium -linih -lnghttp2 -lprotobuf-c -ljansson -lyaml -lz -lisal \
	-lexpat -lxxhash -lssl -lcrypto -lpthread -lm

WARN := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith -Wwrite-strings -Wvla \
	-Wformat=2 -Wundef
OPT ?= -O2 -g
HARDEN := -D_FORTIFY_SOURCE=2 -fstack-protector-strong -fPIE
CFLAGS_ALL := -std=gnu11 -D_GNU_SOURCE -I. -I$(B)/gen $(WARN) $(if $(DEVELOPER),-Werror) $(OPT) $(HARDEN) $(SAN) \
	$(PKG_CFLAGS) -MMD -MP $(CFLAGS)
LDFLAGS_ALL := -pie -Wl,-z,relro,-z,now $(SAN) $(LDFLAGS)
# The tests are hundreds of programs, and gold links them faster than the default linker.
LDFLAGS_TEST := $(if $(shell command -v ld.gold),-fuse-ld=gold) $(LDFLAGS_ALL)

MODULES := needle net volume master bench gateway conf cli
SRC := $(foreach m,$(MODULES),$(wildcard $(m)/*.c $(m)/*/*.c $(m)/*/*/*.c))
PROTO := $(wildcard net/pb/*.proto)
PBC := $(PROTO:%.proto=$(B)/gen/%.pb-c.c)
OBJ := $(SRC:%.c=$(B)/%.o) $(PBC:.c=.o) $(B)/gen/commit.o
LIBDFS := $(B)/libdfs.a
LIBOBJ := $(filter-out $(B)/cli/dfs.o,$(OBJ))

UNIT_SRC := $(wildcard tests/unit/*/test_*.c)
UNIT_BIN := $(UNIT_SRC:%.c=$(B)/%)
FAULT_SRC := $(wildcard tests/fault/test_*.c)
FAULT_BIN := $(FAULT_SRC:%.c=$(B)/%)
FUZZ_SRC := $(wildcard tests/fuzz/fuzz_*.c tests/fuzz/*/fuzz_*.c)
FUZZ_BIN := $(FUZZ_SRC:%.c=$(B)/%)
SUPPORT_SRC := $(wildcard tests/support/*.c)
LIBSUPPORT := $(B)/libsupport.a
MODEL_BIN := $(patsubst %.c,$(B)/%,$(shell grep -l '^int main' tests/model/*.c))
TEST_BIN := $(UNIT_BIN) $(FAULT_BIN) $(FUZZ_BIN) $(MODEL_BIN)
C_SRC := $(SRC) $(wildcard tests/*/*.c tests/unit/*/*.c tests/fuzz/*/*.c)

ASAN_FLAGS := -fsanitize=address,undefined -fno-sanitize-recover=undefined -fno-omit-frame-pointer -DDFS_DEBUG
TSAN_FLAGS := -fsanitize=thread -DDFS_DEBUG
# Sub-makes use every core unless the caller has set the number of jobs.
JOBS = $(if $(findstring -j,$(MAKEFLAGS))$(findstring --jobserver,$(MAKEFLAGS)),,-j$(shell nproc))
SUBMAKE = $(MAKE) --no-print-directory $(JOBS)
# Line tables are all that the reports of a sanitizer need, and they halve the size of the objects.
VARIANT_MAKE = $(SUBMAKE) OPT="-O1 -g1" HARDEN=-fPIE DEVELOPER=$(DEVELOPER)
ASAN_MAKE = $(VARIANT_MAKE) B=build/asan SAN="$(ASAN_FLAGS)"
TSAN_MAKE = $(VARIANT_MAKE) B=build/tsan SAN="$(TSAN_FLAGS)"

# What a bare Debian 12 or 13 needs: libraries first, then what only the tests use.
DEPS_BUILD := gcc make pkg-config libevent-dev libleveldb-dev libsodium-dev libinih-dev libnghttp2-dev libprotobuf-c-dev \
	protobuf-c-compiler libisal-dev libjansson-dev libyaml-dev zlib1g-dev libgd-dev libssl-dev libexpat1-dev libxxhash-dev \
	libfuse3-dev
DEPS_TEST := libcmocka-dev clang clang-tidy libclang-rt-dev shellcheck python3-venv curl strace mandoc binutils xz-utils \
	chromium clang-format e2fsprogs iproute2 nftables openssl
DEPS_TEST += ca-certificates dpkg-dev lintian systemd procps tzdata xfsprogs zsh
# The NBD clients.  Debian installs the service of fio disabled.
DEPS_TEST += fio fuse3 libnbd-bin qemu-system-x86 qemu-utils
DEPS_SOAK := autoconf automake libtool awscli rclone s3cmd restic rsync s3fs
DEPS_CONTAINER := debootstrap podman netavark aardvark-dns catatonit iptables containerd runc containernetworking-plugins
DEPS_BENCH := wrk nginx-light strace fio nbdkit
# The RAID10 benchmark needs mdadm, and runs only if the kernel supports RAID10.
DEPS_MD = $(shell { modprobe -qn raid10 || test -e /proc/mdstat; } 2>/dev/null && echo mdadm)
DEPS_CEPH := ceph-mon ceph-osd ceph-common
SUDO := $(if $(filter 0,$(shell id -u)),,sudo)
# Collects in $missing the packages of its argument that are not installed.
FIND_MISSING = missing=""; for p in $(1); do \
	dpkg-query -W -f='$${Status}' $$p 2>/dev/null | grep -q 'ok installed' || missing="$$missing $$p"; done
# Installs the packages in $missing, or prints the command for root if the user may not.  sudo drops the caller's environment,
# so DEBIAN_FRONTEND is set after it.
INSTALL_MISSING = if [ -n "$$missing" ]; then \
		ask="run this as root, then make again: apt-get install --no-install-recommends$$missing"; \
		command -v apt-get >/dev/null || { echo "there is no apt-get here to install what is missing:$$missing" >&2; exit 1; }; \
		test -z "$(SUDO)" || command -v sudo >/dev/null || { echo "not root, and no sudo; $$ask" >&2; exit 1; }; \
		echo "installing:$$missing"; \
		{ $(SUDO) apt-get update -qq && $(SUDO) env DEBIAN_FRONTEND=noninteractive DEBCONF_NOWARNINGS=yes \
			apt-get install -y -qq --no-install-recommends $$missing >/dev/null; } || \
			{ echo "could not install; $$ask" >&2; exit 1; }; fi

all: dfs ## build ./dfs

dfs: $(B)/dfs
	$(Q)cp -f $< $@.tmp && mv -f $@.tmp $@

$(B)/dfs: $(B)/cli/dfs.o $(LIBDFS)
	@echo "  LD    $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(LIBS)

$(LIBDFS): $(LIBOBJ)
$(LIBSUPPORT): $(SUPPORT_SRC:%.c=$(B)/%.o)
$(LIBDFS) $(LIBSUPPORT):
	@echo "  AR    $@"
	$(Q)rm -f $@ && ar rcs $@ $^

$(B)/%.o: %.c
	@echo "  CC    $<"
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) -c -o $@ $<

# The C tests spend their time in the program, so they are compiled quickly.  A sanitizer needs some optimization.
$(B)/tests/unit/%.o $(B)/tests/fault/%.o: CFLAGS_ALL += $(if $(SAN),-Og,-O0 -U_FORTIFY_SOURCE)

$(B)/net/page/frame.o: net/page/page.css net/page/page.js
$(B)/gateway/s3/ui/ui.o: net/page/page.css $(wildcard $(addprefix gateway/s3/ui/*.,css html js))

# Any file may include the generated protobuf headers, so they are built first.
$(C_SRC:%.c=$(B)/%.o): | $(PBC) raft-check

raft-check:
	@$(HAVE_RAFT) || { echo "C-Raft 0.22.1 or a later 0.22 is needed, found $$(pkg-config --modversion raft 2>/dev/null || echo none)" \
		"(0.15 can lose committed entries): \`make deps\` installs it" >&2; exit 1; }

$(B)/gen/%.pb-c.c: %.proto
	@echo "  PROTO $<"
	$(Q)command -v protoc-c >/dev/null || { echo "protoc-c is missing: \`make deps\` installs all that building needs" >&2; exit 1; }
	$(Q)mkdir -p $(B)/gen
	$(Q)protoc-c --c_out=$(B)/gen $<

# The file is replaced only when the commit has changed.  `make COMMIT=WORD` names the commit of a tree that cannot tell it.
COMMIT = $(shell sh conf/package/commit.sh)
$(B)/gen/commit.c: FORCE
	$(Q)mkdir -p $(@D)
	$(Q)text='const char version_commit[] = "$(COMMIT)";'; test "$$text" = "$$(cat $@ 2>/dev/null)" || echo "$$text" >$@

# protoc-c writes the header with the source.  This rule makes the files that include the header rebuild too.
$(PBC:.c=.h): %.h: %.c ;

# One schema includes another's header.
$(PBC:.c=.o): | $(PBC)

$(B)/gen/%.o: $(B)/gen/%.c
	@echo "  CC    $<"
	$(Q)$(CC) -std=gnu11 -I$(B)/gen $(OPT) -fPIE $(SAN) $(PKG_CFLAGS) -c -o $@ $<

# Tests are compiled and linked in separate steps, so that a change to the program only relinks them.
$(UNIT_BIN) $(FAULT_BIN): $(B)/tests/%: $(B)/tests/%.o $(B)/tests/support/tsan.o $(LIBSUPPORT) $(LIBDFS)
	@echo "  TEST  $@"
	$(Q)$(CC) $(LDFLAGS_TEST) -o $@ $^ -lcmocka $(LIBS)

$(FUZZ_BIN): $(B)/tests/%: $(B)/tests/%.o $(B)/tests/fuzz/standalone_main.o $(LIBDFS)
	@echo "  FUZZ  $@"
	$(Q)$(CC) $(LDFLAGS_TEST) -o $@ $^ $(LIBS)

$(MODEL_BIN): $(B)/tests/%: $(B)/tests/%.o $(B)/tests/model/explore.o
	@echo "  TEST  $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^

$(B)/tests/model/replicas: $(B)/tests/model/replicas_fold.o

MISTAKEN := $(B)/tests/nemesis/mistaken
MOUNT_DRIVER := $(B)/tests/nemesis/mount_driver
# These objects have the deliberate bugs.  They precede the library, so the linker takes them instead of its own.
INJECTED_OBJ := $(patsubst %.c,$(B)/injected/%.o,$(shell grep -lw INJECTED $(SRC)))
$(INJECTED_OBJ): $(B)/injected/%.o: %.c | $(PBC) raft-check
	@echo "  CC    $< with injected bugs"
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) -Og -DDFS_INJECTED_BUGS -c -o $@ $<
$(MISTAKEN): $(MISTAKEN).o $(B)/cli/dfs.o $(INJECTED_OBJ) $(LIBDFS)
$(MOUNT_DRIVER): $(MOUNT_DRIVER).o $(MISTAKEN).o $(INJECTED_OBJ) $(LIBDFS)
$(MISTAKEN) $(MOUNT_DRIVER):
	@echo "  LD    $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(LIBS)

FLEET := $(B)/tests/scale/fleet
$(FLEET): $(patsubst %.c,$(B)/%.o,$(wildcard tests/scale/*.c)) $(LIBDFS)
	@echo "  LD    $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(LIBS)

# The simulation replaces functions of the C library, so it is never fortified or sanitized.  All builds share one copy.
# It makes no tail calls: ThreadSanitizer would ignore those that come from leveldb, and see a lock without its unlock.
SIM_SRC := $(filter-out tests/sim/simulate.c,$(wildcard tests/sim/*.c))
SIM_CC = $(CC) -std=gnu11 -D_GNU_SOURCE -U_FORTIFY_SOURCE -I. $(WARN) $(if $(DEVELOPER),-Werror) -O2 -g
$(B)/tests/sim/%.o: CFLAGS_ALL += -U_FORTIFY_SOURCE
simulator: build/sim/simulate build/sim/libsim.so
build/sim/simulate: SIM_ARGUMENTS = $(addprefix tests/sim/,simulate.c world.c tcp.c)
build/sim/libsim.so: SIM_ARGUMENTS = -shared -fPIC -fvisibility=hidden -fno-optimize-sibling-calls -Wl,-Bsymbolic,-z,now $(SIM_SRC)
build/sim/simulate build/sim/libsim.so: $(wildcard tests/sim/*.[ch])
	@echo "  LD    $@"
	$(Q)mkdir -p $(@D)
	$(Q)$(SIM_CC) -o $@.$$$$ $(SIM_ARGUMENTS) && mv -f $@.$$$$ $@

tests-build: simulator $(FLEET) $(MISTAKEN) $(MOUNT_DRIVER) $(TEST_BIN) $(B)/dfs
asan-build: $(FLEET) $(UNIT_BIN) $(FAULT_BIN) $(FUZZ_BIN) $(B)/dfs
# Pure functions over memory have no races to find.
tsan-build: $(filter-out $(B)/tests/unit/needle/%,$(UNIT_BIN)) $(FAULT_BIN) $(B)/dfs

deps-build: ## install what building and the demo need (Debian 12 or 13; root or sudo)
	@$(call FIND_MISSING,$(DEPS_BUILD) python3); $(INSTALL_MISSING)
	@$(HAVE_RAFT) || $(SUDO) sh conf/package/install-raft.sh

deps: deps-build ## also install what the tests need
	@$(call FIND_MISSING,$(DEPS_TEST)); \
	command -v busybox >/dev/null || missing="$$missing busybox"; \
	command -v node >/dev/null && command -v npm >/dev/null || missing="$$missing nodejs npm"; \
	$(INSTALL_MISSING)

# Prometheus is only unpacked, because installing the package would start a server on this machine.
build/prometheus/usr/bin/prometheus:
	@mkdir -p build/prometheus && cd build/prometheus && \
		{ apt-get -qq download prometheus || { $(SUDO) apt-get -qq update && apt-get -qq download prometheus; }; } && \
		dpkg -x prometheus_*.deb . && rm prometheus_*.deb

deps-bench: deps ## also install what the benchmarks need: wrk, nginx and fio
	@missing=""; for p in $(DEPS_BENCH) $(DEPS_MD); do command -v $${p%-light} >/dev/null || test -x /usr/sbin/$${p%-light} || \
		missing="$$missing $$p"; done; \
	$(INSTALL_MISSING)

# iozone is in Debian's component non-free, so it is fetched with a list of sources of its own, and only unpacked.
IOZONE_APT := -qq -o Dir::Etc::sourcelist=$(CURDIR)/build/iozone/sources.list -o Dir::Etc::sourceparts=- \
	-o Dir::State::lists=$(CURDIR)/build/iozone/lists -o Dir::Cache=$(CURDIR)/build/iozone
build/iozone/usr/bin/iozone:
	@mkdir -p build/iozone/lists/partial && cd build/iozone && . /etc/os-release && \
		apt-get indextargets --format 'deb $$(REPO_URI) $$(CODENAME) non-free' 'Origin: Debian' "Codename: $$VERSION_CODENAME" | \
		sort -u >sources.list && apt-get $(IOZONE_APT) update && apt-get $(IOZONE_APT) download iozone3 && dpkg -x iozone3_*.deb .

# Unpacked, because the packages would start services.
build/moosefs/usr/sbin/mfsmaster:
	@mkdir -p build/moosefs && cd build/moosefs && apt-get -qq download moosefs-master moosefs-chunkserver moosefs-client && \
		for p in *.deb; do dpkg -x $$p . && rm $$p; done

# Debian has neither MinIO nor Garage.  Those on the PATH are used if there is no micromamba.
build/s3-servers/bin/minio:
	@micromamba create -y -q -p $(CURDIR)/build/s3-servers -c conda-forge minio-server garage

# Without one of them the run continues, and the results say what is missing.
deps-reference: deps-bench ## also install Ceph, MooseFS, iozone, MinIO and Garage, for the comparisons with them
	@$(MAKE) --no-print-directory build/s3-servers/bin/minio || echo "continuing without installing MinIO and Garage" >&2
	@$(MAKE) --no-print-directory build/iozone/usr/bin/iozone || echo "continuing without iozone" >&2
	@$(MAKE) --no-print-directory build/moosefs/usr/sbin/mfsmaster || echo "continuing without MooseFS" >&2
	@missing=""; for p in $(DEPS_CEPH); do command -v $${p%-common} >/dev/null || missing="$$missing $$p"; done; \
	( $(INSTALL_MISSING) ) || echo "continuing without$$missing" >&2

demo: deps-build ## build, start a server, upload and download a file, and run a short benchmark
	+@python3 tests/demo.py $(SUBMAKE) dfs

unit: $(UNIT_BIN) ## run the unit tests (a minute or two)
	@python3 tests/run.py --build $(B) --only unit/

test: TIER = quick
test: ## run the quick tests (ten minutes); the last line is `N passed, N failed, N skipped`
test-slow: TIER = slow
test-slow: ## run what the gate leaves out: real-time scripts, earlier releases, sanitized scripts; PART=K/N runs a part, RESUME=1 continues
test-full: ## run every test, with all repetitions under sanitizers and the nemeses on the real kernel (before a release)
test test-slow test-full: test-deps
	@$(MAKE) --no-print-directory test-here TIER=$(TIER)

test-deps: deps build/prometheus/usr/bin/prometheus

# A stage that fails ends the run.
gate: test-deps ## run what every change must pass: lint, `make test`, the simulation, and the C tests under AddressSanitizer (30 minutes)
	@$(SUBMAKE) dfs
	@$(RUN_TESTS) --tier lint
	@$(MAKE) --no-print-directory test
	@$(MAKE) --no-print-directory test-here TIER=gate

RUN_TESTS = python3 tests/run.py --build $(B) --asan build/asan --tsan build/tsan $(if $(DEVELOPER),--no-skips) $(PART:%=--part %) \
	$(if $(RESUME),--resume) $(if $(RECORD),--record) $(REPEAT:%=--repeat %) $(BUSY:%=--busy %)

# Everything is fetched and built before the first test runs.
test-here:
	@$(SUBMAKE) tests-fetch tests-build dfs
	@$(if $(filter-out quick,$(or $(TIER),all)),$(MAKE) --no-print-directory asan-programs)
	+@$(if $(filter slow,$(TIER)),$(TSAN_MAKE) build/tsan/dfs)
	@$(if $(TIER),,$(MAKE) --no-print-directory tsan-programs clang-check)
	@$(RUN_TESTS) $(TIER:%=--tier %)

test-step: test-deps ## run the step STEP=NAME; REPEAT=N runs it N times, and BUSY=N beside N busy loops
	@test -n "$(STEP)" || { echo "name a step with STEP=NAME; \`python3 tests/run.py --list\` shows them" >&2; exit 2; }
	@$(SUBMAKE) tests-fetch tests-build dfs
	@$(if $(filter asan/% tsan/%,$(STEP)),$(MAKE) --no-print-directory $(firstword $(subst /, ,$(STEP)))-programs)
	@$(RUN_TESTS) --step $(STEP)

tests-fetch:
	@python3 tests/prepare.py $(TIER:%=--tier %) $(STEP:%=--step %)

asan-programs:
	+@$(ASAN_MAKE) asan-build

tsan-programs:
	+@$(TSAN_MAKE) tsan-build

clang-check: ## compile everything with clang, warnings as errors
	+@$(SUBMAKE) CC=clang B=build/clang OPT=-O0 HARDEN=-fPIE DEVELOPER=1 build/clang/libdfs.a

# clang-tidy checks a C file again only when its object file was rebuilt.  The static analyzer takes most of the time, so it is
# limited to a third of its default number of steps.  Without the injected bugs, it would report their variables as unused.
TIDY_FLAGS = $(filter-out $(OPT) $(HARDEN),$(CFLAGS_ALL)) -DDFS_INJECTED_BUGS -Xclang -analyzer-config -Xclang max-nodes=75000
TIDY = out=$$(clang-tidy --quiet $(1) -- $(TIDY_FLAGS) 2>&1) || { echo "$$out" | grep -v 'warnings generated'; exit 1; }
$(B)/tidy/%.ok: %.c $(B)/%.o .clang-tidy tests/.clang-tidy
	@echo "  TIDY  $<"
	$(Q)mkdir -p $(@D)
	$(Q)$(call TIDY,$<)
	$(Q)touch $@

tidy: ## run clang-tidy on the files that have changed
	@$(SUBMAKE) -k $(C_SRC:%.c=$(B)/tidy/%.ok)

# The test suite divides the files into parts, which it numbers from 0.  One process checks many files, because its start takes
# as long as a file.  Those of the tests have a process of their own, because their configuration differs.
TIDY_PARTS = 1
TIDY_PART = 0
TIDY_SRC = $(shell printf '%s\n' $(C_SRC) | awk 'NR % $(TIDY_PARTS) == $(TIDY_PART)')
TIDY_QUICK = $(if $(1),$(call TIDY,'--checks=-clang-analyzer-*' $(1)))
tidy-quick: $(TIDY_SRC:%.c=$(B)/%.o) ## run clang-tidy without its static analyzer, which is much faster; TIDY_SRC=FILES checks only those
	$(Q)$(call TIDY_QUICK,$(filter-out tests/%,$(TIDY_SRC)))
	$(Q)$(call TIDY_QUICK,$(filter tests/%,$(TIDY_SRC)))

asan: asan-programs ## run the unit, fuzz and integration tests under AddressSanitizer and UBSan
	@python3 tests/run.py --build build/asan --asan build/asan --only asan/

tsan: tsan-programs ## run the tests under ThreadSanitizer
	@python3 tests/run.py --build build/tsan --tsan build/tsan --only tsan/

SAMPLED = $(basename $(shell grep -l vrig_is_tried $(UNIT_SRC)))
soak-damage: ## test every damaged volume under AddressSanitizer; `make test-full` samples one in four
	@$(ASAN_MAKE) $(SAMPLED:%=build/asan/%)
	@DFS_TEST_WHOLE=1 python3 tests/run.py --build build/asan --asan build/asan --only $$(printf '%s,' $(SAMPLED:tests/%=asan/%))

SOAKS := soak-damage soak-million soak-models soak-rolling soak-upgrade soak-kills soak-nemesis soak-assertions \
	soak-restarts soak-degraded soak-copies soak-copies-asan soak-copies-tsan soak-copies-weed soak-shell
SOAKS += soak-sim soak-erasure soak-full soak-disks soak-fs soak-s3 soak-s3-clients soak-s3-minio soak-s3-port soak-deploy soak-container soak-array
SOAKS += soak-csi
SOAK_SECONDS ?= 3600
soak: deps ## run all soak tests (eight hours); tests/README.md lists the target of each
	@for part in $(SOAKS); do $(SUBMAKE) $$part || exit 1; done

deps-soak:
	@$(call FIND_MISSING,$(DEPS_SOAK)); $(INSTALL_MISSING)

soak-deploy: dfs deps-soak
	@DFS_TEST_WHOLE=1 python3 tests/admin/test_deployment.py

# No target depends on this one, because Debian's containerd starts a service, and replaces that of Docker's own packages.
deps-container: deps
	@$(call FIND_MISSING,$(DEPS_CONTAINER)); $(INSTALL_MISSING)

soak-container: dfs
	@DFS_TEST_WHOLE=1 python3 tests/admin/soak_containers.py

soak-csi: dfs
	@python3 tests/fs/soak_csi_sanity.py
	@python3 tests/fs/soak_csi.py

soak-array: deps-soak
	@python3 tests/admin/soak_array.py

soak-sim: dfs simulator $(MOUNT_DRIVER) ## search for bugs with new seeds of the nemeses, for SOAK_HOURS simulated hours
	@python3 tests/nemesis/soak_sim.py --hours $(or $(SOAK_HOURS),24)

soak-million: dfs
	@python3 tests/storage/soak_million.py --dfs ./dfs

soak-full: dfs
	@DFS_TEST_WHOLE=1 python3 tests/storage/test_full_store.py
	@SIM=0 python3 tests/s3/test_full_store.py

soak-models: $(MODEL_BIN)
	@for model in $^; do $$model long || exit 1; done

soak-rolling soak-upgrade soak-kills soak-nemesis: soak-%: dfs
	@python3 tests/nemesis/soak_masters.py $* --seconds $(SOAK_SECONDS)

soak-restarts: dfs
	@DFS_TEST_WHOLE=1 python3 tests/replication/test_rolling_restart.py

soak-degraded: dfs
	@DFS_TEST_WHOLE=1 python3 tests/replication/test_degraded_writes.py

soak-shell: dfs
	@DFS_TEST_WHOLE=1 python3 tests/seaweedfs/test_shell.py

soak-copies: dfs
	@python3 tests/nemesis/soak_replicas.py --seconds $(SOAK_SECONDS)

soak-erasure: dfs
	@DFS_TEST_WHOLE=1 python3 tests/nemesis/test_erasure_crashes.py
	@python3 tests/nemesis/soak_replicas.py --seconds $(SOAK_SECONDS) --cluster coded-2+1 coded-4+2

soak-disks soak-s3: soak-%: dfs
	@python3 tests/nemesis/soak_gateways.py $*

soak-fs: dfs deps-soak
	@python3 tests/fs/soak_programs.py
	@python3 tests/fs/soak_nfs.py
	@DFS_TEST_WHOLE=1 python3 tests/fs/test_two_mounts.py
	@DFS_TEST_WHOLE=1 ONLY=two_calls python3 tests/fs/test_export.py

soak-s3-clients: dfs deps-soak
	@python3 tests/s3/soak_clients.py
	@python3 tests/s3/soak_applications.py
	@python3 tests/s3/soak_credentials.py

soak-s3-minio: dfs
	@python3 tests/s3/conformance/minio_go.py

soak-s3-port: dfs
	@SIM=0 DFS_TEST_WHOLE=1 python3 tests/s3/test_proxies.py
	@DFS_TEST_WHOLE=1 python3 tests/s3/test_budgets.py

soak-copies-weed: dfs
	@python3 tests/nemesis/soak_replicas.py --seconds $(SOAK_SECONDS) --weed

soak-copies-asan soak-copies-tsan: soak-copies-%:
	@$(if $(filter asan,$*),$(ASAN_MAKE),$(TSAN_MAKE)) build/$*/dfs
	@python3 tests/nemesis/soak_replicas.py --seconds $(SOAK_SECONDS) --stretch --dfs build/$*/dfs

soak-assertions: $(B)/dfs-assertions
	@python3 tests/nemesis/soak_masters.py nemesis --seconds $(SOAK_SECONDS) --dfs $<

$(B)/dfs-assertions: $(B)/cli/dfs.o $(LIBDFS) build/raft-assertions/libraft.a
	@echo "  LD    $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(filter-out $(RAFT_LIBS),$(LIBS))

build/raft-assertions/libraft.a: | deps-soak
	@tests/nemesis/raft_with_assertions.sh $(@D)

FUZZ_SECONDS ?= 60
fuzz: ## run libFuzzer on each target for FUZZ_SECONDS
	@for source in $(FUZZ_SRC); do t=$$(basename $${source#*fuzz_} .c); echo "  $$t"; \
		$(MAKE) --no-print-directory CC=clang B=build/fuzz OPT="-O1 -g" HARDEN=-fPIE \
			SAN="-fsanitize=fuzzer-no-link,address,undefined" build/fuzz/libdfs.a && \
		clang -std=gnu11 -D_GNU_SOURCE -I. -Ibuild/fuzz/gen $(PKG_CFLAGS) -O1 -g -fsanitize=fuzzer,address,undefined \
			-o build/fuzz/fuzz_$$t $$source build/fuzz/libdfs.a $(LIBS) && \
		mkdir -p build/fuzz/corpus/$$t && \
		build/fuzz/fuzz_$$t -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 build/fuzz/corpus/$$t \
			tests/fuzz/corpus/$$t || exit 1; done

# Baselines and tools for the benchmarks.  They are not part of dfs.
BENCH_BIN := $(B)/tests/bench/floor $(B)/tests/bench/grow_map $(B)/tests/bench/make_volume $(B)/tests/bench/small_files
$(BENCH_BIN): $(B)/tests/bench/%: tests/bench/%.c $(LIBDFS)
	@echo "  BENCH $<"
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) $(LDFLAGS_ALL) -o $@ $< $(LIBDFS) $(LIBS)

$(B)/tests/bench/raid10: tests/bench/raid10.c
	@echo "  BENCH $<"
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) $(LDFLAGS_ALL) -o $@ $< -lfuse3 -lm

$(B)/tests/bench/wan: tests/bench/wan.c
	@echo "  BENCH $<"
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) $(LDFLAGS_ALL) -o $@ $< -lm

# With OPTIONS (see production.py -h), the page goes to build/bench/production instead.
bench-production: deps-bench ## compare three nodes on modelled RAID10 arrays, and write bench/PRODUCTION.md (20 minutes, as root)
	@$(SUBMAKE) -s -k build/s3-servers/bin/minio build/moosefs/usr/sbin/mfsmaster || echo "continuing without MinIO or MooseFS" >&2
	@$(SUBMAKE) dfs $(B)/tests/bench/raid10
	@python3 tests/bench/production.py --build $(B) $(or $(OPTIONS),--page bench/PRODUCTION.md --readme README.md)

bench-regions: ## compare clusters over several data centers, and write bench/REGIONS.md (4 minutes, as root); ROWS=a,b selects
	@$(SUBMAKE) dfs $(B)/tests/bench/wan
	@python3 tests/bench/regions.py --build $(B) $(if $(ROWS),--rows $(ROWS),--page bench/REGIONS.md) $(OPTIONS)

COMPARE = python3 tests/bench/results.py --build $(B)
bench-results: deps-reference ## compare dfs with other systems, and write bench/RESULTS.md (20 minutes; run nothing else meanwhile)
	@$(SUBMAKE) dfs $(B)/tests/bench/small_files
	@$(COMPARE) $(ONLY:%=--only %)

# The first scripts append their sections to the scorecard, and the others only print their figures.
SCORECARD := build/bench/SCORECARD.md
BENCH_SECTIONS := writes replicas security masters undelete aging disks s3 disk_reference file_systems s3_large_bucket
BENCH_PRINTERS := "s3_sessions.py --dfs dfs" "s3_events.py --dfs dfs" "s3_loops.py --build $(B)" "mirror.py --dfs dfs" \
                  "subvolumes.py --dfs dfs" "deferred.py --dfs dfs" "ranges.py --dfs dfs" "nfs.py --dfs dfs"
bench: deps-reference ## do that, then measure all other targets, and write build/bench/SCORECARD.md (hours)
	@$(SUBMAKE) dfs $(BENCH_BIN) $(FLEET) $(MOUNT_DRIVER)
	@rm -f build/bench/TARGETS.md; failed=; $(COMPARE) --whole --minutes 60 || failed=" results"; cp build/bench/TARGETS.md $(SCORECARD); \
	timed() { began=$$(date +%s); python3 tests/bench/$$1 || failed="$$failed $${1%%.py*}"; \
		echo "== $${1%%.py*}: $$(($$(date +%s) - began)) s" >&2; }; \
	for s in bench $(BENCH_SECTIONS); do timed "$$s.py --build $(B) --results $(SCORECARD)"; done; \
	for s in $(BENCH_PRINTERS); do printf '\n## %s\n\n```text\n' "$${s%% *}"; timed "$$s"; echo '```'; done >>$(SCORECARD); \
	test -z "$$failed" || { printf '\nThese sections failed:%s\n' "$$failed" | tee -a $(SCORECARD); exit 1; }

bench-quick: deps-bench ## run one round of the main comparison; BASELINE=COMMIT compares with that commit, and ROUNDS=N repeats
	@$(SUBMAKE) dfs $(BENCH_BIN)
	@python3 tests/bench/bench.py --build $(B) --quick $(BASELINE:%=--baseline %) $(ROUNDS:%=--rounds %)

# A subject may have sections in results.py, a script of its own, or both.
BENCH_SCRIPTS := $(BENCH_SECTIONS) s3_loops large
BENCH_PARTS := $(addprefix bench-,$(BENCH_SCRIPTS) erasure reference)
bench-disks bench-s3 bench-reference bench-disk_reference bench-file_systems: deps-reference
bench-disks bench-s3 bench-erasure bench-reference: COMPARED = $*
bench-file_systems: COMPARED = mounts
$(BENCH_PARTS): bench-%: deps-bench
	@$(SUBMAKE) dfs $(BENCH_BIN) $(FLEET) $(MOUNT_DRIVER)
	@$(if $(COMPARED),$(COMPARE) --whole --minutes 60 --dir build/bench/$* --only $(COMPARED))
	@$(if $(filter $*,$(BENCH_SCRIPTS)),python3 tests/bench/$*.py --build $(B))

bench-fleet:
	@$(SUBMAKE) dfs $(FLEET)
	@python3 tests/scale/measure.py --build $(B)

lint: $(B)/dfs tidy ## run clang-tidy, ruff and shellcheck, and check the dependency rules and the manual
	@python3 tests/lint/lint.py --build $(B)

format: ## run clang-format 14 on the C files that CI checks
	@python3 tests/lint/formatting.py --write

# What is installed.
PROGRAM := dfs
MAN := $(wildcard docs/man/*.[1578])
UNITS := $(wildcard conf/package/*.service)
EXAMPLES := conf/dfs.ini $(wildcard conf/package/*.yml conf/package/*.json)
# The documents keep their paths, so that their links work.  Lint checks that this list has all that they link to.
DOCS := README.md LICENSE $(wildcard docs/*.md docs/*.png $(MODULES:%=%/*.md) $(MODULES:%=%/*/*.md) $(MODULES:%=%/*/*/*.md) \
	tests/README.md tests/sim/DESIGN.md bench/*.svg conf/package/*.yml conf/package/*.json conf/container/*.yaml)
zshdir = share/zsh/site-functions
for_zsh = $(DESTDIR)$(prefix)/$(zshdir)/_dfs
for_bash = $(DESTDIR)$(prefix)/share/bash-completion/completions/dfs
# mount(8) looks for its helpers only in /sbin, whatever the prefix.
helperdir = $(if $(filter /usr /usr/local,$(prefix)),/sbin,$(prefix)/sbin)
mandir = $(DESTDIR)$(prefix)/share/man
docdir = $(DESTDIR)$(prefix)/share/doc/dfs

man: $(B)/dfs ## regenerate conf/dfs.ini and the option lists of the man pages
	@python3 tests/lint/options.py --dfs $(B)/dfs --write

screenshot: dfs ## regenerate the README's screenshot of the status page
	@python3 tests/monitoring/screenshot.py --dfs ./dfs

deb: dfs ## build a Debian package in build/
	@conf/package/build-deb.sh dfs build

install-docs:
	install -D -m 0644 -t $(docdir) $(EXAMPLES)
	for d in $(DOCS); do install -D -m 0644 $$d $(docdir)/$$d || exit 1; done

install: $(PROGRAM) install-docs ## install dfs, its manual, completion, dfs.ini and systemd units under $(DESTDIR)$(prefix)
	install -D -m 0755 $(PROGRAM) $(DESTDIR)$(prefix)/bin/dfs
	mkdir -p $(DESTDIR)$(helperdir) && ln -sf $(prefix)/bin/dfs $(DESTDIR)$(helperdir)/mount.dfs && \
		ln -sf mount.dfs $(DESTDIR)$(helperdir)/mount.fuse.dfs || \
		echo "mount.dfs is not installed; only mount(8) and fstab need it" >&2
	for m in $(MAN); do install -D -m 0644 -t $(mandir)/man$${m##*.} $$m || exit 1; done
	for t in dfs fuse.dfs; do echo '.so man8/dfs-mount.8' | install -m 0644 /dev/stdin $(mandir)/man8/mount.$$t.8 || exit 1; done
	install -D -m 0644 conf/package/completion.bash $(for_bash)
	install -D -m 0644 conf/package/completion.zsh $(for_zsh)
	for u in $(UNITS); do sed 's#/usr/local/bin/dfs#$(prefix)/bin/dfs#' $$u >$(docdir)/$${u##*/} || exit 1; done

uninstall: ## remove what `make install` installed
	rm -f $(DESTDIR)$(prefix)/bin/dfs $(DESTDIR)$(helperdir)/mount.dfs $(DESTDIR)$(helperdir)/mount.fuse.dfs
	rm -f $(for_bash) $(for_zsh) $(addprefix $(mandir)/man?/,$(notdir $(MAN)) mount.dfs.8 mount.fuse.dfs.8)
	rm -rf $(docdir)

clean: ## remove everything that was built
	rm -rf build dfs

help: ## print this list
	@awk -F':.*## ' '/^[a-z][a-z-]*:.*## /{printf "  %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: all raft-check soak-damage tests-build asan-build tsan-build deps deps-build deps-bench deps-reference demo bench bench-production bench-regions bench-results bench-quick bench-fleet unit test test-slow test-full test-here tests-fetch clang-check tidy tidy-quick asan tsan fuzz lint man format install uninstall clean help
.PHONY: FORCE gate test-deps test-step simulator install-docs screenshot asan-programs tsan-programs deb deps-soak deps-container soak $(SOAKS) $(BENCH_PARTS)
.DELETE_ON_ERROR:
-include $(C_SRC:%.c=$(B)/%.d) $(INJECTED_OBJ:.o=.d)
