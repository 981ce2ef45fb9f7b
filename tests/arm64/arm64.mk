# The cross-build for arm64 and its tests.  The Makefile at the top of the tree includes this file.
ARM64 := build/arm64
# Clang takes the startup files and libgcc from GCC's package.  Debian 12 and 13 both have that of GCC 12.
ARM64_LIBRARIES := $(filter %-dev,$(DEPS_BUILD)) libcmocka-dev libgcc-12-dev
# Its name follows from the list of packages, so that a tree that was built earlier gets a new dependency.
ARM64_SYSROOT := $(ARM64)/sysroot-$(firstword $(shell echo $(ARM64_LIBRARIES) | cksum))
DEPS_ARM64 := clang-22 binutils-aarch64-linux-gnu qemu-user
# The variables name what the Makefile would otherwise find on this machine.
ARM64_MAKE = $(SUBMAKE) B=$(ARM64) CC="clang-22 --target=aarch64-linux-gnu --sysroot=$(CURDIR)/$(ARM64_SYSROOT)" \
	AR=aarch64-linux-gnu-ar PKG_CFLAGS= HAVE_RAFT=true RAFT_LIBS=-l:libraft.a LDFLAGS_TEST='$$(LDFLAGS_ALL)' \
	LDFLAGS=-Wl,-rpath-link,$(ARM64_SYSROOT)/usr/lib/aarch64-linux-gnu
# The tests of stored formats, checksums, ciphers, parsers and the switch of stacks.
ARM64_TESTS := $(basename $(wildcard tests/unit/needle/test_*.c)) $(addprefix tests/unit/, \
	encoding/test_encoder engine/test_block_sums fs/test_key_file journal/test_root map/test_formats peer/test_peer_message \
	net/test_grpc_wire net/test_gzip net/test_http_parse net/test_http_util net/test_md5 net/test_multipart \
	net/test_tokens s3/test_checksum s3/test_cipher s3/test_signature sys/test_fiber)
ARM64_BIN := $(ARM64_TESTS:%=$(ARM64)/%)

deps-arm64: deps-build
	@$(call FIND_MISSING,$(DEPS_ARM64)); $(INSTALL_MISSING)

$(ARM64_SYSROOT):
	@sh tests/arm64/sysroot.sh $@ $(ARM64_LIBRARIES)

test-arm64: deps-arm64 | $(ARM64_SYSROOT) ## cross-build for arm64, and test formats, checksums and data from x86-64 under qemu-user
	+@$(SUBMAKE) $(B)/dfs
	+@$(ARM64_MAKE) $(ARM64)/dfs $(ARM64_BIN)
	@QEMU_LD_PREFIX=$(CURDIR)/$(ARM64_SYSROOT) ARM64_DFS=$(ARM64)/dfs ARM64_TESTS="$(ARM64_BIN)" \
		python3 tests/arm64/emulated.py --dfs $(B)/dfs

.PHONY: deps-arm64 test-arm64
