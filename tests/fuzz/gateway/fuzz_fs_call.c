/* Calls to the holder of a file system.  The input is a sequence of encoded calls, each after two bytes with its length, and they
 * go to a file system that has a client, a directory, files, trash and a subvolume.  No call may find a row corrupt or break an
 * invariant of the rows.  All are sent without a key, with one, with one that only reads, with one that squashes, and with one to a
 * snapshot. */
#include "gateway/fs/base/task.h"
#include "tests/support/fs_batch_rig.h"

#define CALLS_MAX 32u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void populate(void)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR), file = rig_make(directory, "f", S_IFREG);

    CHECK(rig_write(file, 0, 10, 4, 15)->error == 0);
    CHECK(rig_write(rig_make(directory, "t", S_IFREG), 0, 10, 1, 0)->error == 0);
    CHECK(rig_unlink(directory, "t", false)->error == 0);
    CHECK(rig_write(rig_make(rig_subvolume("s", 100, 3), "f", S_IFREG), 0, 10, 1, 0)->error == 0);
}

enum sender { ADMINISTRATOR, KEY, READ_ONLY_KEY, SQUASHING_KEY, SNAPSHOT_KEY };

static int put_client(void *, struct map_txn *t)
{
    struct row_key k;

    map_put(t, row_of_number(&k, FS_ROW_CLIENT, rig.client),
            arena_pack(&rig.arena, &FS_MESSAGE(Client, client, .key = rig.key)->base));
    return 0;
}

/* The id of a client is predictable, so the input can name this one.  It gets the key. */
static void bind_client(enum sender sender)
{
    uint64_t client = rig.client;

    rig_use_new_key(sender == READ_ONLY_KEY);
    if (sender == SQUASHING_KEY) {
        rig_use_no_key();
        rig.key = RIG_CALL(ADD_KEY, AddKey, add_key, .squash = FS__SQUASH__SQUASH_ROOT, .uid = 11, .gid = 12)->keys[0]->id;
    }
    rig.client = client;
    CHECK(memory_map_run(put_client, NULL) == 0);
}

static int serve_snapshot(void *request, struct map_txn *t)
{
    uint8_t secret[FS_PROOF_SECRET_BYTES] = {0};
    const Fs__Key *key = FS_MESSAGE(Key, key, .id = rig.key, .file_system = rig.system, .proof_secret = {sizeof secret, secret});

    return fs_store_serve_snapshot(t, key, 0, *(struct bytes *)request);
}

static void send_calls(const uint8_t *data, size_t size, enum sender sender)
{
    bool has_own_grants = true;

    rig_start();
    populate();
    if (sender != ADMINISTRATOR)
        bind_client(sender);
    for (uint32_t i = 0; i < CALLS_MAX && size >= 2; i++) {
        struct bytes request = bytes_of(data + 2, min_u64(be16_get(data), size - 2));
        const Fs__Call *call = arena_unpack(&rig.arena, &fs__call__descriptor, request);
        Fs__Call__OpCase op = call != NULL ? call->op_case : FS__CALL__OP__NOT_SET;
        Fs__Result *result;

        rig.holder.index = op >= FS__CALL__OP_GET_ENTRY && op <= FS__CALL__OP_RELIST_ENTRY ? 0 : 1; /* their rows differ */
        memory_map.miss_at = (uint32_t)(size % 16);
        int rc = rig_send(sender == SNAPSHOT_KEY ? serve_snapshot : rig_serve, request, &result);
        bool awaits_lease = rc == DFS_ESTALE && call != NULL && !call->uses_leases;

        CHECK(awaits_lease || rc == (call != NULL ? 0 : DFS_EPROTO));
        CHECK(memory_map.writes == 0 || (fs_call_changes(call) && sender != SNAPSHOT_KEY));
        CHECK(memory_map.writes == 0 || sender == ADMINISTRATOR || op <= FS__CALL__OP_SET_LOCK || op == FS__CALL__OP_BATCH ||
              op == FS__CALL__OP_USER_UNDO);
        CHECK(memory_map.writes == 0 || sender != READ_ONLY_KEY || op <= FS__CALL__OP_UNREGISTER_CLIENT ||
              op == FS__CALL__OP_SET_LOCK);
        has_own_grants = has_own_grants && op != FS__CALL__OP_OPEN_GRANT && op != FS__CALL__OP_UPDATE_GRANTS;
        arena_release(&rig.arena);
        data += 2 + request.n;
        size -= 2 + request.n;
    }
    for (int round = 0; round < 2; round++) {
        if (has_own_grants && rig_count(rig_rows(FS_ROW_REMOVAL)) != 0) /* rig_audit() knows no detached trees */
            rig_check();
        else if (has_own_grants)
            rig_audit();
        rig.now_ms += 2 * RIG_DAY_MS;
        rig_sweep();
        rig_pass(FS_JOB_SUBVOLUMES);
        rig_pass(FS_JOB_REMOVAL);
        rig_close_grants();
    }
    rig_stop();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    for (enum sender sender = ADMINISTRATOR; sender <= SNAPSHOT_KEY; sender++)
        send_calls(data, size, sender);
    return 0;
}
