# The soak tests.  The Makefile at the top of the tree includes this file.
SAMPLED = $(basename $(shell grep -l vrig_is_tried $(UNIT_SRC)))
soak-damage: ## test every damaged volume under AddressSanitizer; `make test-slow` samples one in four
	@$(ASAN_MAKE) $(SAMPLED:%=build/asan/%)
	@DFS_TEST_WHOLE=1 python3 tests/run.py --build build/asan --asan build/asan --only $$(printf '%s,' $(SAMPLED:tests/%=asan/%))

SOAKS := soak-damage soak-million soak-models soak-rolling soak-kills soak-nemesis soak-assertions \
	soak-restarts soak-degraded soak-copies soak-copies-asan soak-copies-tsan soak-copies-weed soak-shell
SOAKS += soak-sim soak-erasure soak-full soak-disks soak-fs soak-s3 soak-s3-clients soak-s3-minio soak-s3-port soak-deploy soak-container soak-array
SOAKS += soak-attached soak-csi soak-one-file soak-partial soak-membership soak-room soak-repeats
SOAK_SECONDS ?= 3600
soak: deps ## run all soak tests (over eight hours); tests/SOAK.md lists the target of each
	@for part in $(SOAKS); do $(SUBMAKE) $$part || exit 1; done

# These shorten the days of S3, which the release does not allow.
soak-sim soak-full soak-s3: $(MISTAKEN)

deps-soak:
	@$(call FIND_MISSING,$(DEPS_SOAK)); $(INSTALL_MISSING)

soak-repeats: test-deps ## repeat steps under sanitizers, in real time, on a newer kernel and at length; it takes PART and RESUME like test-slow
	@$(SUBMAKE) tests-fetch TIER=repeats
	$(call BUILD_PROGRAMS,$(call WITH_COPY,$(shell $(RUN_TESTS) --tier repeats --programs)))
	@$(RUN_TESTS) --tier repeats

soak-deploy: dfs deps-soak
	@DFS_TEST_WHOLE=1 python3 tests/admin/test_deployment.py

# No target depends on this one, because Debian's containerd starts a service, and replaces that of Docker's own packages.
deps-container: deps
	@$(call FIND_MISSING,$(DEPS_CONTAINER)); $(INSTALL_MISSING)

soak-container: dfs build/prometheus/usr/bin/prometheus
	@DFS_TEST_WHOLE=1 python3 tests/admin/soak_containers.py
	@python3 tests/admin/soak_chart_updates.py
	@python3 tests/admin/soak_chart.py

soak-csi: dfs $(LOOP_DFS)
	@python3 tests/fs/soak_csi_sanity.py
	@python3 tests/fs/soak_csi.py

soak-attached: dfs deps
	@DFS_TEST_WHOLE=1 python3 tests/disks/test_attached_host.py
	@DFS_TEST_WHOLE=1 python3 tests/disks/test_attached_node.py

soak-array: deps-soak
	@python3 tests/admin/soak_array.py

soak-sim: dfs simulator $(MOUNT_DRIVER) ## search for bugs with new seeds of the nemeses, for SOAK_HOURS simulated hours
	@python3 tests/nemesis/soak_sim.py --hours $(or $(SOAK_HOURS),24)

soak-one-file: ## damage one file of a simulated cluster, for each of SOAK_SEEDS seeds
	@ONLY=drawn $(SUBMAKE) test-step STEP=nemesis/test_damage REPEAT=$(or $(SOAK_SEEDS),300)

soak-partial: ## let one node of a simulated cluster half work, for each of SOAK_SEEDS seeds
	@ONLY=drawn FAULT="$${FAULT:-.*}" ATTACHED=any SECOND=any \
		$(SUBMAKE) test-step STEP=nemesis/test_partial_failures REPEAT=$(or $(SOAK_SEEDS),200)

soak-membership: ## found, join, rotate and lose keys in a simulated cluster, for each of SOAK_SEEDS seeds
	@$(SUBMAKE) test-step STEP=nemesis/test_membership REPEAT=$(or $(SOAK_SEEDS),200)

soak-room: ## check the promises about free space on a drawn cluster, for each of SOAK_SEEDS seeds
	@$(SUBMAKE) test-step STEP=storage/test_drawn_clusters REPEAT=$(or $(SOAK_SEEDS),200)

soak-million: dfs
	@OBJECTS=1000000 python3 tests/mirror/test_parts_scale.py
	@python3 tests/storage/soak_million.py --dfs ./dfs

soak-full: dfs
	@DFS_TEST_WHOLE=1 python3 tests/storage/test_full_store.py
	@SIM=0 python3 tests/s3/test_full_store.py

soak-models: $(MODEL_BIN)
	@for model in $^; do $$model long || exit 1; done
	@python3 tests/model/relay/check.py

soak-rolling soak-kills soak-nemesis: soak-%: dfs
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
	@python3 tests/fs/soak_killed_programs.py
	@python3 tests/fs/soak_xfstests.py
	@python3 tests/fs/soak_nfs.py
	@DFS_TEST_WHOLE=1 python3 tests/fs/test_two_mounts.py
	@DFS_TEST_WHOLE=1 ONLY=two_calls python3 tests/fs/test_export.py
	@SUBVOLUMES=1200 ONLY=many $(SUBMAKE) test-step STEP=storage/test_plan_space

soak-s3-clients: dfs deps-soak
	@python3 tests/s3/soak_clients.py
	@python3 tests/s3/soak_applications.py
	@python3 tests/s3/soak_credentials.py
	@python3 tests/s3/soak_file_buckets.py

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
	@CC="$(CC) $(ZERO_UNIONS)" tests/nemesis/raft_with_assertions.sh $(@D)
