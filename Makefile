# dfs: a distributed store for objects, file systems and disks.  `make help` lists the targets.
PREFIX ?= /usr/local
prefix ?= $(PREFIX)
# Succeeds if its argument is GCC 16, clang 22 or a later one.
IS_SUPPORTED = echo 'int supported[__GNUC__ >= 16 ? 1 : -1];' | $(1) -fsyntax-only -x c - 2>/dev/null || \
	echo 'int supported[__clang_major__ >= 22 ? 1 : -1];' | $(1) -fsyntax-only -x c - 2>/dev/null
# Debian 12 and 13 have only an older GCC, so there the default is clang 22, which `make deps-build` installs.
ifeq ($(origin CC),default)
CC := $(shell for c in cc gcc-16 clang clang-22; do if $(call IS_SUPPORTED,$$c); then break; fi; done; echo $$c)
endif
V ?= 0
Q := $(if $(filter 1,$(V)),,@)
B ?= build/release
# Trying the built-in rules on every source and header would take nine tenths of the time that make itself needs.
MAKEFLAGS += --no-builtin-rules

# `make raft` installs here.
RAFT_PREFIX := $(CURDIR)/build/raft
WITH_RAFT := PKG_CONFIG_PATH="$(RAFT_PREFIX)/lib/pkgconfig$${PKG_CONFIG_PATH:+:$$PKG_CONFIG_PATH}"
PKG_CFLAGS := $(shell pkg-config --cflags libnghttp2 libprotobuf-c jansson zlib libsodium openssl 2>/dev/null; \
	$(WITH_RAFT) pkg-config --cflags raft 2>/dev/null)
# C-Raft is linked statically, so that dfs never loads Debian 12's version 0.15, which loses committed entries.
RAFT_LIBS ?= $(shell $(WITH_RAFT) pkg-config --libs-only-L raft 2>/dev/null) -l:libraft.a
HAVE_RAFT := $(WITH_RAFT) pkg-config --exists 'raft >= 0.22.1 raft < 0.23' 2>/dev/null
# The dynamic linker searches the libraries in this order.  OpenSSL has most of the symbols, so a command starts faster if it is first.
LIBS := $(RAFT_LIBS) -lssl -lcrypto -levent_core -lleveldb -lsodium -linih -lnghttp2 -lprotobuf-c -ljansson -lyaml -lz -lisal \
	-lexpat -lxxhash -luring -lpthread -lm

# Clang's -Wconversion also covers CHECK(!"text"), and any enum that is stored in a smaller integer, so those two groups are off.
WARN := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith -Wwrite-strings -Wvla \
	-Wformat=2 -Wundef -Wconversion -Wno-sign-conversion -Wno-string-conversion -Wno-implicit-int-conversion
# Line tables suffice for backtraces and profiles.  For a debugger, build with OPT='-O2 -g', which takes a fifth longer.
OPT ?= -O2 -g1
HARDEN := -D_FORTIFY_SOURCE=2 -fstack-protector-strong -fPIE
# Without this option, GCC 15 and later let `= {0}` zero only the first member of a union.  Other compilers zero it all, and lack the option.
ZERO_UNIONS := $(shell option=-fzero-init-padding-bits=unions; $(CC) $$option -E -x c /dev/null >/dev/null 2>&1 && echo $$option)
CFLAGS_ALL := -std=gnu23 $(ZERO_UNIONS) -D_GNU_SOURCE -I. --embed-dir=. -I$(B)/gen $(WARN) $(if $(DEVELOPER),-Werror) $(OPT) $(HARDEN) $(SAN) \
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

# UBSan's instrumentation hides from GCC that a value fits its type, so -Wconversion would report correct code.
ASAN_FLAGS := -fsanitize=address,undefined -fno-sanitize-recover=undefined -fno-omit-frame-pointer -DDFS_DEBUG -Wno-conversion
TSAN_FLAGS := -fsanitize=thread -DDFS_DEBUG
# Sub-makes use every core unless the caller has set the number of jobs.
JOBS = $(if $(findstring -j,$(MAKEFLAGS))$(findstring --jobserver,$(MAKEFLAGS)),,-j$(shell nproc))
SUBMAKE = $(MAKE) --no-print-directory $(JOBS)
# The gate spends more time on these builds than on their tests, and -Og compiles faster than -O1.
VARIANT_MAKE = $(SUBMAKE) OPT="-Og -g1" HARDEN=-fPIE DEVELOPER=$(DEVELOPER)
ASAN_MAKE = $(VARIANT_MAKE) B=build/asan SAN="$(ASAN_FLAGS)"
TSAN_MAKE = $(VARIANT_MAKE) B=build/tsan SAN="$(TSAN_FLAGS)"

# The packages of Debian 12 or 13: libraries first, then what only the tests use.
DEPS_BUILD := $(filter clang-22,$(CC)) binutils libc6-dev make pkg-config libevent-dev libleveldb-dev libsodium-dev libinih-dev \
	libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler libisal-dev libjansson-dev libyaml-dev zlib1g-dev libgd-dev libssl-dev \
	libexpat1-dev libxxhash-dev liburing-dev libfuse3-dev libzip-dev protobuf-compiler
DEPS_TEST := gcc libcmocka-dev clang-22 clang-tidy-22 libclang-rt-22-dev shellcheck python3-venv curl strace mandoc xz-utils \
	chromium clang-format e2fsprogs iproute2 nftables openssl
DEPS_TEST += btrfs-progs ca-certificates dpkg-dev lintian systemd procps rsync tzdata xfsprogs zsh
# The NBD clients.  Debian installs the service of fio disabled.
DEPS_TEST += fio fuse3 libnbd-bin qemu-system-x86 qemu-utils
DEPS_SOAK := autoconf automake libtool awscli rclone s3cmd restic rsync s3fs gawk
DEPS_CONTAINER := debootstrap podman netavark aardvark-dns catatonit iptables containerd runc containernetworking-plugins
DEPS_BENCH := wrk nginx-light strace fio nbdkit rsync
# The RAID10 benchmark needs mdadm, and runs only if the kernel supports RAID10.
DEPS_MD = $(shell { modprobe -qn raid10 || test -e /proc/mdstat; } 2>/dev/null && echo mdadm)
DEPS_CEPH := ceph-mon ceph-osd ceph-mds ceph-fuse ceph-common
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
	$(Q)rm -f $@ && $(AR) rcs $@ $^

$(B)/%.o: %.c
	@echo "  CC    $<"
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) -c -o $@ $<

# The C tests spend their time in the program, so they are compiled quickly.  A sanitizer needs some optimization.
$(B)/tests/unit/%.o $(B)/tests/fault/%.o: CFLAGS_ALL += $(if $(SAN),-Og,-O0 -U_FORTIFY_SOURCE)

# In its direct mode, ccache 4.7 does not notice that an embedded file has changed.
$(patsubst %.c,$(B)/%.o,$(shell grep -l '^.embed ' $(SRC) /dev/null)): export CCACHE_NODIRECT = 1

# Any file may include the generated protobuf headers, so they are built first.
$(C_SRC:%.c=$(B)/%.o): | $(PBC) raft-check

$(PBC:.c=.o) $(B)/gen/commit.o build/sim/simulate build/sim/libsim.so raft: | compiler-check

compiler-check:
	@$(call IS_SUPPORTED,$(CC)) || { echo "dfs needs GCC 16 or clang 22, but $(CC) is missing or older." \
		"On Debian 12 and 13, leave CC unset and run \`make deps-build\`, which installs clang-22." >&2; exit 1; }

raft-check: compiler-check
	@$(HAVE_RAFT) || { echo "C-Raft 0.22.1 or a later 0.22 is needed, found $$(pkg-config --modversion raft 2>/dev/null || echo none)" \
		"(0.15 can lose committed entries): \`make deps\` or \`make raft\` gets it" >&2; exit 1; }

# Both run the same generator, but Debian 13 deprecates protoc-c.
PROTOC ?= $(if $(shell command -v protoc),protoc,protoc-c)
$(B)/gen/%.pb-c.c: %.proto
	@echo "  PROTO $<"
	$(Q)command -v protoc-gen-c >/dev/null || { echo "protoc-gen-c is missing: \`make deps\` installs all that building needs" >&2; exit 1; }
	$(Q)mkdir -p $(B)/gen
	$(Q)$(PROTOC) --c_out=$(B)/gen $<

# The file is replaced only when the commit has changed.  `make COMMIT=WORD` names the commit of a tree that cannot tell it.
COMMIT = $(shell sh conf/package/commit.sh)
$(B)/gen/commit.c: FORCE
	$(Q)mkdir -p $(@D)
	$(Q)text='const char version_commit[] = "$(COMMIT)";'; test "$$text" = "$$(cat $@ 2>/dev/null)" || echo "$$text" >$@

# The generator writes the header with the source.  This rule makes the files that include the header rebuild too.
$(PBC:.c=.h): %.h: %.c ;

# One schema includes another's header.
$(PBC:.c=.o): | $(PBC)

$(B)/gen/%.o: $(B)/gen/%.c
	@echo "  CC    $<"
	$(Q)$(CC) -std=gnu23 $(ZERO_UNIONS) -I$(B)/gen $(OPT) -fPIE $(SAN) $(PKG_CFLAGS) -c -o $@ $<

# Tests are compiled and linked in separate steps, so that a change to the program only relinks them.
$(UNIT_BIN) $(FAULT_BIN): $(B)/tests/%: $(B)/tests/%.o $(B)/tests/support/tsan.o $(B)/tests/support/thread_use.o $(LIBSUPPORT) $(LIBDFS)
	@echo "  TEST  $@"
	$(Q)$(CC) $(LDFLAGS_TEST) -o $@ $(filter %.o,$^) $(filter %.a,$^) -lcmocka $(LIBS)

$(FUZZ_BIN): $(B)/tests/%: $(B)/tests/%.o $(B)/tests/fuzz/standalone_main.o $(LIBDFS)
	@echo "  FUZZ  $@"
	$(Q)$(CC) $(LDFLAGS_TEST) -o $@ $^ $(LIBS)

$(MODEL_BIN): $(B)/tests/%: $(B)/tests/%.o $(B)/tests/model/explore.o
	@echo "  TEST  $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^

$(B)/tests/model/replicas: $(B)/tests/model/replicas_fold.o
$(B)/tests/model/leadership: $(B)/master/raft/succession.o

MISTAKEN := $(B)/tests/nemesis/mistaken
MOUNT_DRIVER := $(B)/tests/nemesis/mount_driver
# These objects have the deliberate bugs.  They precede the library, so the linker takes them instead of its own.
INJECTED_OBJ := $(patsubst %.c,$(B)/injected/%.o,$(shell grep -lw -e INJECTED -e INJECTED_SETTING $(SRC)))
$(INJECTED_OBJ): $(B)/injected/%.o: %.c | $(PBC) raft-check
	@echo "  CC    $< with injected bugs"
	$(Q)mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) -Og -DDFS_INJECTED_BUGS -c -o $@ $<
$(B)/tests/fault/test_crash: $(B)/injected/volume/engine/append/append_queue.o
$(B)/tests/unit/fs/test_lease_invariants: $(filter $(B)/injected/gateway/fs/store/%,$(INJECTED_OBJ))
$(MISTAKEN): $(MISTAKEN).o $(B)/cli/dfs.o $(INJECTED_OBJ) $(LIBDFS)
$(MOUNT_DRIVER): $(MOUNT_DRIVER).o $(MISTAKEN).o $(INJECTED_OBJ) $(LIBDFS)
# Its relays get their devices from tests/kit/vdisk/loop_driver.py, for kernels without the NBD driver.
LOOP_DFS := $(B)/tests/disks/loop_dfs
$(LOOP_DFS): $(LOOP_DFS).o $(B)/cli/dfs.o $(LIBDFS)
$(MISTAKEN) $(MOUNT_DRIVER) $(LOOP_DFS):
	@echo "  LD    $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(LIBS)

FLEET := $(B)/tests/scale/fleet
$(FLEET): $(patsubst %.c,$(B)/%.o,$(wildcard tests/scale/*.c)) $(LIBDFS)
	@echo "  LD    $@"
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ $(LIBS)

# The simulation replaces functions of the C library, so it is never fortified or sanitized.  All builds share one copy.
# It makes no tail calls: ThreadSanitizer would ignore those that come from leveldb, and see a lock without its unlock.
SIM_SRC := $(filter-out tests/sim/simulate.c,$(wildcard tests/sim/*.c))
SIM_CC = $(CC) -std=gnu23 $(ZERO_UNIONS) -D_GNU_SOURCE -U_FORTIFY_SOURCE -I. $(WARN) $(if $(DEVELOPER),-Werror) -O2 -g
$(B)/tests/sim/%.o: CFLAGS_ALL += -U_FORTIFY_SOURCE
simulator: build/sim/simulate build/sim/libsim.so
build/sim/simulate: SIM_ARGUMENTS = $(addprefix tests/sim/,simulate.c world.c tcp.c)
build/sim/libsim.so: SIM_ARGUMENTS = -shared -fPIC -fvisibility=hidden -fno-optimize-sibling-calls -Wl,-Bsymbolic,-z,now $(SIM_SRC)
build/sim/simulate build/sim/libsim.so: $(wildcard tests/sim/*.[ch])
	@echo "  LD    $@"
	$(Q)mkdir -p $(@D)
	$(Q)$(SIM_CC) -o $@.$$$$ $(SIM_ARGUMENTS) && mv -f $@.$$$$ $@

tests-build: simulator $(FLEET) $(MISTAKEN) $(MOUNT_DRIVER) $(LOOP_DFS) $(TEST_BIN) $(B)/dfs
asan-build: $(FLEET) $(UNIT_BIN) $(FAULT_BIN) $(FUZZ_BIN) $(B)/dfs

raft: ## build C-Raft 0.22 from its source into build/, for a system that lacks it; RAFT_GIT=URL names another repository
	@CC="$(CC) $(ZERO_UNIONS)" sh conf/package/build-raft.sh "$(RAFT_PREFIX)"

ifneq ($(shell command -v apt-get),)
deps-build: ## install what building and the demo need (root or sudo); without apt, only name what is missing
	@$(call FIND_MISSING,$(DEPS_BUILD) python3); $(INSTALL_MISSING)
	@$(HAVE_RAFT) || $(SUDO) env CC="$(CC) $(ZERO_UNIONS)" sh conf/package/install-raft.sh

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
else
# The check for the tests includes the other, so that one message names everything.
deps-build deps:
	@$(WITH_RAFT) CC="$(CC)" sh conf/package/check-installed.sh $(if $(filter deps,$@),test,build) $(PKG_CFLAGS) $(CFLAGS)

build/prometheus/usr/bin/prometheus: | deps
	@mkdir -p $(@D) && ln -sf "$$(command -v prometheus)" $@
endif

deps-bench: deps ## also install what the benchmarks need: wrk, nginx, fio and rsync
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

demo: deps-build ## build, start a server, store an S3 object and a blob, and run a short benchmark
	+@python3 tests/demo.py $(SUBMAKE) dfs

unit: $(UNIT_BIN) ## run the unit tests (a minute or two)
	@python3 tests/run.py --build $(B) --only unit/

test: TIER = quick
test: ## run the quick tests (ten minutes); the last line is `N passed, N failed, N skipped`
test-slow: TIER = slow
test-slow: ## run what a release needs after the gate (75 minutes); PART=K/N runs a part, RESUME=1 continues
test test-slow: test-deps
	@$(MAKE) --no-print-directory test-here TIER=$(TIER)

test-deps: deps build/prometheus/usr/bin/prometheus

# A stage that fails ends the run.  `make test` mostly waits, so the sanitized programs are built beside it; the last stage shows the
# errors of that build.  The pipe carries nothing, but unlike `&` it lets an interrupt end both commands.  Durations
# are recorded without that load.
gate: test-deps ## run what every change must pass: lint, `make test`, the simulation, and some C tests under AddressSanitizer (30 minutes)
	@$(SUBMAKE) dfs
	@$(RUN_TESTS) --tier lint
	@$(if $(RECORD),,nice -n 19 $(MAKE) asan-programs TIER=gate >/dev/null 2>&1 |) \
		{ $(MAKE) --no-print-directory test && $(SUBMAKE) tests-fetch TIER=gate; }
	@$(MAKE) --no-print-directory test-here TIER=gate

RUN_TESTS = python3 tests/run.py --build $(B) --asan build/asan --tsan build/tsan $(if $(DEVELOPER),--no-skips) $(PART:%=--part %) \
	$(if $(RESUME),--resume) $(if $(RECORD),--record) $(if $(ALL),--all) $(REPEAT:%=--repeat %) $(BUSY:%=--busy %)

# Everything is fetched and built before the first test runs.
test-here:
	@$(SUBMAKE) tests-fetch tests-build dfs
	@$(if $(filter-out quick,$(TIER)),$(MAKE) --no-print-directory asan-programs)
	+@$(if $(filter slow,$(TIER)),$(TSAN_MAKE) build/tsan/dfs)
	@$(RUN_TESTS) --tier $(TIER)

# Builds the targets of its argument, each with the flags of its directory.
define BUILD_PROGRAMS
	+@$(if $(filter-out build/asan/% build/tsan/%,$(1)),$(SUBMAKE) $(filter-out build/asan/% build/tsan/%,$(1)))
	+@$(if $(filter build/asan/%,$(1)),$(ASAN_MAKE) $(filter build/asan/%,$(1)))
	+@$(if $(filter build/tsan/%,$(1)),$(TSAN_MAKE) $(filter build/tsan/%,$(1)))
endef
# ./dfs is the copy that the manual's commands run.
WITH_COPY = $(1) $(if $(filter $(B)/dfs,$(1)),dfs)

test-step: test-deps ## run the step STEP=NAME; REPEAT=N runs it N times, and BUSY=N beside N busy loops
	@test -n "$(STEP)" || { echo "name a step with STEP=NAME; \`python3 tests/run.py --list\` shows them" >&2; exit 2; }
	@$(SUBMAKE) tests-fetch
	$(call BUILD_PROGRAMS,$(call WITH_COPY,$(if $(STEP),$(shell $(RUN_TESTS) --step $(STEP) --programs))))
	@$(RUN_TESTS) --step $(STEP)

SINCE ?= HEAD
CHANGED_C = $(filter $(C_SRC),$(shell git diff --name-only $(SINCE) --; git ls-files --others --exclude-standard))
test-changed: test-deps ## run what the edits since the commit SINCE (HEAD) can affect, unless it has passed with them
	@$(SUBMAKE) tests-fetch TIER=gate
	$(call BUILD_PROGRAMS,$(call WITH_COPY,$(shell $(RUN_TESTS) --changed $(SINCE) --programs)))
	@$(if $(CHANGED_C),$(SUBMAKE) tidy-quick TIDY_SRC="$(CHANGED_C)")
	@$(RUN_TESTS) --changed $(SINCE)

tests-fetch:
	@python3 tests/prepare.py $(TIER:%=--tier %) $(STEP:%=--step %)

# The gate builds only the programs that it runs.
GATE_ASAN_PROGRAMS = $(shell python3 tests/run.py --asan build/asan --tier gate --only asan/ --programs)
asan-programs:
	+@$(ASAN_MAKE) $(or $(if $(filter gate,$(TIER)),$(GATE_ASAN_PROGRAMS)),asan-build)

clang-check: ## compile everything with clang, warnings as errors
	+@$(SUBMAKE) CC=clang-22 B=build/clang OPT=-O0 HARDEN=-fPIE DEVELOPER=1 build/clang/libdfs.a

# clang-tidy checks a C file again only when its object file was rebuilt.  The static analyzer takes most of the time, so it is
# limited to a third of its default number of steps.  Without the injected bugs, it would report their variables as unused.
TIDY_FLAGS = $(filter-out $(OPT) $(HARDEN) $(ZERO_UNIONS),$(CFLAGS_ALL)) -DDFS_INJECTED_BUGS -Xclang -analyzer-config -Xclang max-nodes=75000
TIDY = out=$$(clang-tidy-22 --quiet $(1) -- $(TIDY_FLAGS) 2>&1) || { echo "$$out" | grep -v 'warnings generated'; exit 1; }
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
# TIDY_SINCE=COMMIT leaves out the files that, like their own headers, are as in that commit.  Without that commit, all are checked.
# With TIDY_REST=1, exactly the other files are checked.
TIDY_CHANGED = $(shell git diff --name-only $(TIDY_SINCE) -- 2>/dev/null && git ls-files --others --exclude-standard || echo %)
TIDY_EDITED = $(if $(TIDY_SINCE),$(filter $(TIDY_CHANGED:.h=.c),$(C_SRC)),$(C_SRC))
TIDY_ALL = $(if $(TIDY_REST),$(filter-out $(TIDY_EDITED),$(C_SRC)),$(TIDY_EDITED))
TIDY_SRC = $(shell printf '%s\n' $(TIDY_ALL) | awk 'NR % $(TIDY_PARTS) == $(TIDY_PART)')
TIDY_QUICK = $(if $(1),$(call TIDY,'--checks=-clang-analyzer-*' $(1)))
tidy-quick: $(TIDY_SRC:%.c=$(B)/%.o) ## run clang-tidy without its static analyzer, which is much faster; TIDY_SRC=FILES checks only those
	$(Q)$(call TIDY_QUICK,$(filter-out tests/%,$(TIDY_SRC)))
	$(Q)$(call TIDY_QUICK,$(filter tests/%,$(TIDY_SRC)))

asan: asan-programs ## run the unit, fuzz and integration tests under AddressSanitizer and UBSan
	@python3 tests/run.py --build build/asan --asan build/asan --only asan/

TSAN_TESTS = python3 tests/run.py --build $(B) --tsan build/tsan --only tsan/ $(if $(ALL),--all)
tsan: ## run the tests under ThreadSanitizer
	$(call BUILD_PROGRAMS,$(shell $(TSAN_TESTS) --programs))
	@$(TSAN_TESTS)

FUZZ_SECONDS ?= 60
fuzz: ## run libFuzzer on each target for FUZZ_SECONDS
	@for source in $(FUZZ_SRC); do t=$$(basename $${source#*fuzz_} .c); echo "  $$t"; \
		$(MAKE) --no-print-directory CC=clang-22 B=build/fuzz OPT="-O1 -g" HARDEN=-fPIE \
			SAN="-fsanitize=fuzzer-no-link,address,undefined" build/fuzz/libdfs.a && \
		clang-22 -std=gnu23 -D_GNU_SOURCE -I. -Ibuild/fuzz/gen $(PKG_CFLAGS) -O1 -g -fsanitize=fuzzer,address,undefined \
			-o build/fuzz/fuzz_$$t $$source build/fuzz/libdfs.a $(LIBS) && \
		mkdir -p build/fuzz/corpus/$$t && \
		build/fuzz/fuzz_$$t -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 build/fuzz/corpus/$$t \
			tests/fuzz/corpus/$$t || exit 1; done

# The container's build installs its packages with this file alone, so these may be absent.
-include tests/soak.mk tests/bench/bench.mk tests/arm64/arm64.mk

lint: $(B)/dfs tidy ## run clang-tidy, ruff and shellcheck, and check the dependency rules and the manual
	@python3 tests/lint/lint.py --build $(B)

format: ## run clang-format 14 on the C files that CI checks
	@python3 tests/lint/formatting.py --write

# What is installed.
PROGRAM := dfs
MAN := $(wildcard docs/man/*.[1578])
HELPERS := mount.dfs mount.fuse.dfs umount.fuse.dfs
UNITS := $(wildcard conf/package/*.service)
EXAMPLES := conf/dfs.ini $(wildcard conf/package/*.yml conf/package/*.json conf/package/*.rules)
# The documents keep their paths, so that their links work.  Lint checks that this list has all that they link to.
DOCS := README.md LICENSE $(wildcard docs/*.md docs/*.png $(MODULES:%=%/*.md) $(MODULES:%=%/*/*.md) $(MODULES:%=%/*/*/*.md) \
	tests/*.md tests/*/DESIGN.md bench/*.svg conf/package/*.yml conf/package/*.json conf/container/*.yaml)
zshdir = share/zsh/site-functions
for_zsh = $(DESTDIR)$(prefix)/$(zshdir)/_dfs
for_bash = $(DESTDIR)$(prefix)/share/bash-completion/completions/dfs
# mount(8) looks for its helpers only in /sbin, whatever the prefix.
helperdir = $(if $(filter /usr /usr/local,$(prefix)),/sbin,$(prefix)/sbin)
mandir = $(DESTDIR)$(prefix)/share/man
docdir = $(DESTDIR)$(prefix)/share/doc/dfs

man: $(B)/dfs ## regenerate conf/dfs.ini and the option lists of the man pages
	@python3 tests/lint/options.py --dfs $(B)/dfs --write

manifests: ## render the Kubernetes manifests of conf/container from the Helm chart
	@conf/container/render-manifests.sh "$$(cd tests && python3 -c 'from kit.image.chart import helm_binary; print(helm_binary())')" conf/container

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
		ln -sf mount.dfs $(DESTDIR)$(helperdir)/mount.fuse.dfs && ln -sf mount.dfs $(DESTDIR)$(helperdir)/umount.fuse.dfs || \
		echo "mount.dfs is not installed; only mount(8), umount(8) and fstab need it" >&2
	for m in $(MAN); do install -D -m 0644 -t $(mandir)/man$${m##*.} $$m || exit 1; done
	for h in $(HELPERS); do echo '.so man8/dfs-mount.8' | install -m 0644 /dev/stdin $(mandir)/man8/$$h.8 || exit 1; done
	install -D -m 0644 conf/package/completion.bash $(for_bash)
	install -D -m 0644 conf/package/completion.zsh $(for_zsh)
	for u in $(UNITS); do sed 's#/usr/local/bin/dfs#$(prefix)/bin/dfs#' $$u >$(docdir)/$${u##*/} || exit 1; done

uninstall: ## remove what `make install` installed
	rm -f $(DESTDIR)$(prefix)/bin/dfs $(addprefix $(DESTDIR)$(helperdir)/,$(HELPERS))
	rm -f $(for_bash) $(for_zsh) $(addprefix $(mandir)/man?/,$(notdir $(MAN)) $(HELPERS:=.8))
	rm -rf $(docdir)

clean: ## remove everything that was built
	rm -rf build dfs

help: ## print this list
	@awk -F':.*## ' '/^[a-z][a-z-]*:.*## /{printf "  %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: all raft raft-check soak-damage tests-build asan-build deps deps-build deps-bench deps-reference demo figures bench bench-production bench-fairness bench-file-buckets bench-disk-speed bench-regions bench-results bench-quick bench-fleet unit test test-slow test-here tests-fetch clang-check tidy tidy-quick asan tsan fuzz lint man format install uninstall clean help
.PHONY: FORCE compiler-check gate test-deps test-step test-changed simulator install-docs manifests screenshot asan-programs deb deps-soak deps-container soak $(SOAKS) $(BENCH_PARTS)
.DELETE_ON_ERROR:
-include $(C_SRC:%.c=$(B)/%.d) $(INJECTED_OBJ:.o=.d)
