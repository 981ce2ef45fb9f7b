/* Calls to the holder of a file system.  The input is a sequence of encoded calls, each after two bytes with its length, and they
 * go to a file system that has a client, a directory, files and trash.  No call may find a row corrupt or break an invariant of the
 * rows. */
#include "tests/support/fs_store_rig.h"

#define CALLS_MAX 32u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void populate(void)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR), file = rig_make(directory, "f", S_IFREG);

    CHECK(rig_write(file, 0, 10, 4, 15)->error == 0);
    CHECK(rig_write(rig_make(directory, "t", S_IFREG), 0, 10, 1, 0)->error == 0);
    CHECK(rig_unlink(directory, "t", false)->error == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    bool has_own_grants = true;

    rig_start();
    populate();
    for (uint32_t i = 0; i < CALLS_MAX && size >= 2; i++) {
        struct bytes request = bytes_of(data + 2, min_u64(be16_get(data), size - 2));
        const Fs__Call *call = arena_unpack(&rig.arena, &fs__call__descriptor, request);
        Fs__Call__OpCase op = call != NULL ? call->op_case : FS__CALL__OP__NOT_SET;
        Fs__Result *result;

        rig.holder.index = op >= FS__CALL__OP_GET_ENTRY && op <= FS__CALL__OP_RELIST_ENTRY ? 0 : 1; /* their rows differ */
        memory_map.miss_at = (uint32_t)(size % 16);
        CHECK(rig_send(rig_serve, request, &result) == (call != NULL ? 0 : DFS_EPROTO));
        CHECK(memory_map.writes == 0 || fs_call_changes(call));
        has_own_grants = has_own_grants && op != FS__CALL__OP_OPEN_GRANT && op != FS__CALL__OP_UPDATE_GRANTS;
        arena_release(&rig.arena);
        data += 2 + request.n;
        size -= 2 + request.n;
    }
    for (int round = 0; round < 2; round++) {
        if (has_own_grants)
            rig_audit();
        rig.now_ms += 2 * RIG_DAY_MS;
        rig_sweep();
        rig_pass(FS_JOB_REMOVAL);
        rig_close_grants();
    }
    rig_stop();
    return 0;
}
