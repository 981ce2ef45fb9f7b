# The benchmarks.  The Makefile at the top of the tree includes this file.
# Baselines and tools for the benchmarks.  They are not part of dfs.
BENCH_BIN := $(B)/tests/bench/floor $(B)/tests/bench/grow_map $(B)/tests/bench/make_volume $(B)/tests/bench/small_files \
	$(B)/tests/bench/write_floor $(B)/tests/bench/blob_floor
FILL_BIN := $(B)/tests/bench/fill_disk $(B)/tests/bench/fill_names
$(FILL_BIN): tests/bench/fill.h
$(BENCH_BIN) $(FILL_BIN): $(B)/tests/bench/%: tests/bench/%.c $(LIBDFS)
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

# The OpenSSL of Debian 13, for a system that has an older one.
build/openssl/lib/libssl.so.3:
	@pkg-config --atleast-version=3.5 openssl || micromamba create -y -q -p $(CURDIR)/build/openssl -c conda-forge openssl=3.5

# For OPTIONS, see figures.py -h.  Only this target changes the published pages.  The others write theirs into build/bench.
# SeaweedFS is fetched and the last release is built beforehand, because each section has a time limit.
figures: deps-reference ## measure all published figures, and write the pages of bench/ and the README's table (85 minutes, as root); it resumes
	@$(SUBMAKE) -s build/openssl/lib/libssl.so.3 || echo "continuing with the OpenSSL of this system" >&2
	@$(SUBMAKE) dfs simulator $(BENCH_BIN) $(FILL_BIN) $(B)/tests/bench/raid10 $(B)/tests/bench/wan
	@cd tests && python3 -c 'from kit import release, system; system.weed_binary(); release.released_program(release.LAST_RELEASE, True)'
	@python3 tests/bench/figures.py --build $(B) $(ONLY:%=--only %) $(OPTIONS)

# For OPTIONS, see production.py -h.
bench-production: deps-bench ## compare three nodes on modelled RAID10 arrays (an hour, as root)
	@$(SUBMAKE) -s -k build/s3-servers/bin/minio build/moosefs/usr/sbin/mfsmaster || echo "continuing without MinIO or MooseFS" >&2
	@$(SUBMAKE) -s build/openssl/lib/libssl.so.3 || echo "continuing with the OpenSSL of this system" >&2
	@$(SUBMAKE) dfs $(B)/tests/bench/raid10
	@python3 tests/bench/production.py --build $(B) $(OPTIONS)

# For OPTIONS, see arrays.py -h.
bench-arrays: deps-bench ## measure the share of the platters' rate that large writes get (40 minutes, as root)
	@$(SUBMAKE) dfs $(B)/tests/bench/raid10
	@python3 tests/bench/arrays.py --build $(B) $(BASELINE_DFS:%=--baseline %) $(OPTIONS)

# For OPTIONS, see large_writes.py -h.
bench-large-writes: deps-reference ## compare large writes with the last release, the best peers and a floor (8 minutes, as root)
	@$(SUBMAKE) -s build/openssl/lib/libssl.so.3 || echo "continuing with the OpenSSL of this system" >&2
	@$(SUBMAKE) dfs $(B)/tests/bench/raid10 $(B)/tests/bench/write_floor
	@python3 tests/bench/large_writes.py --build $(B) $(BASELINE_DFS:%=--baseline %) $(OPTIONS)

# For OPTIONS, see defaults.py -h.
bench-defaults: ## compare servers without options with the last release, SeaweedFS and a floor (9 minutes, as root)
	@$(SUBMAKE) dfs $(B)/tests/bench/blob_floor
	@python3 tests/bench/defaults.py --build $(B) $(BASELINE_DFS:%=--baseline %) $(OPTIONS)

bench-encryption: ## measure what encryption between three nodes costs S3, mounts and disks (3 minutes, as root)
	@$(SUBMAKE) dfs $(B)/tests/bench/raid10
	@python3 tests/bench/encryption.py --build $(B) $(OPTIONS)

# For OPTIONS, see fairness.py -h.
bench-fairness: ## measure a busy tenant's effect on others, overload and repair (9 minutes, as root)
	@$(SUBMAKE) -s -k build/s3-servers/bin/minio || echo "continuing without MinIO" >&2
	@$(SUBMAKE) dfs $(B)/tests/bench/raid10
	@python3 tests/bench/fairness.py --build $(B) $(BASELINE_DFS:%=--baseline %) $(OPTIONS)

# For OPTIONS, see file_buckets.py -h.
bench-file-buckets: deps-bench ## compare file buckets with ordinary ones and SeaweedFS (8 minutes, as root); BASELINE_DFS=PATH adds that program
	@$(SUBMAKE) -s -k build/s3-servers/bin/minio || echo "continuing without MinIO" >&2
	@$(SUBMAKE) dfs $(B)/tests/bench/small_files
	@python3 tests/bench/file_buckets.py --build $(B) $(BASELINE_DFS:%=--baseline %) $(OPTIONS)

# For OPTIONS, see disk_speed.py -h.
bench-disk-speed: deps-reference ## compare disks for databases with the last release, nbdkit and Ceph (30 minutes, as root); OPTIONS=--short
	@$(SUBMAKE) dfs $(B)/tests/bench/raid10
	@python3 tests/bench/disk_speed.py --build $(B) $(BASELINE_DFS:%=--baseline %) $(OPTIONS)

# For OPTIONS, see own_node.py -h.
bench-own-node: deps-reference ## compare the disks and mounts of `dfs server` with their targets and the last release (7 minutes, as root)
	@$(SUBMAKE) dfs
	@python3 tests/bench/own_node.py --build $(B) $(BASELINE_DFS:%=--baseline %) $(OPTIONS)

bench-regions: ## compare clusters over several data centers (4 minutes, as root); ROWS=a,b selects
	@$(SUBMAKE) dfs $(B)/tests/bench/wan
	@python3 tests/bench/regions.py --build $(B) $(ROWS:%=--rows %) $(OPTIONS)

# For OPTIONS, see small_files.py -h.
bench-small-files: deps-bench ## compare work with small files on mounts (30 minutes, as root)
	@$(SUBMAKE) -s build/moosefs/usr/sbin/mfsmaster || echo "continuing without MooseFS" >&2
	@$(SUBMAKE) dfs $(B)/tests/bench/wan
	@python3 tests/bench/small_files.py --build $(B) $(OPTIONS)

# With OPTIONS (see scale.py -h), only scale.py runs.
bench-scale: deps-bench ## measure throughput, rebuilds and balancing against the number of nodes (hours, as root)
	@$(SUBMAKE) -s -k build/s3-servers/bin/minio build/moosefs/usr/sbin/mfsmaster || echo "continuing without MinIO or MooseFS" >&2
	@$(SUBMAKE) dfs simulator $(B)/tests/bench/raid10
	@python3 tests/bench/scale.py --build $(B) $(OPTIONS); status=$$?; \
		$(if $(OPTIONS),,python3 tests/bench/growth.py --build $(B) --page build/bench/scale/SCALE.md &&) exit $$status

# For OPTIONS, see sizes.py -h.
bench-sizes: ## measure what grows with a store of up to 10^7 names (15 minutes, as root)
	@$(SUBMAKE) dfs $(FILL_BIN) $(B)/tests/bench/raid10
	@python3 tests/bench/sizes.py --build $(B) $(OPTIONS)

COMPARE = python3 tests/bench/results.py --build $(B)
bench-results: deps-reference ## compare dfs with other systems (30 minutes; run nothing else meanwhile)
	@$(SUBMAKE) dfs $(B)/tests/bench/small_files
	@$(COMPARE) $(ONLY:%=--only %)

# The first scripts append their sections to the scorecard, and the others only print their figures.
SCORECARD := build/bench/SCORECARD.md
BENCH_SECTIONS := writes masters aging disks s3 disk_reference file_systems s3_large_bucket tools
BENCH_PRINTERS := "s3_loops.py --build $(B)" "subvolumes.py --dfs dfs" "ranges.py --dfs dfs"
bench: deps-reference ## do that, then measure all other targets, and write build/bench/SCORECARD.md (hours)
	@$(SUBMAKE) dfs $(BENCH_BIN) $(FLEET) $(MISTAKEN) $(MOUNT_DRIVER)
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
BENCH_SCRIPTS := $(BENCH_SECTIONS) s3_loops
BENCH_PARTS := $(addprefix bench-,$(BENCH_SCRIPTS) erasure reference)
bench-disks bench-s3 bench-reference bench-disk_reference bench-file_systems bench-tools: deps-reference
bench-disks bench-s3 bench-erasure bench-reference: COMPARED = $*
bench-file_systems: COMPARED = mounts
$(BENCH_PARTS): bench-%: deps-bench
	@$(SUBMAKE) dfs $(BENCH_BIN) $(FLEET) $(MISTAKEN) $(MOUNT_DRIVER)
	@$(if $(COMPARED),$(COMPARE) --whole --minutes 60 --dir build/bench/$* --only $(COMPARED))
	@$(if $(filter $*,$(BENCH_SCRIPTS)),python3 tests/bench/$*.py --build $(B))

bench-fleet:
	@$(SUBMAKE) dfs $(FLEET)
	@python3 tests/scale/measure.py --build $(B)
