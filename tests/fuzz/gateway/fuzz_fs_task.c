/* The input is tried as a task of a mount with a key, and as the file of a key.  A task that is accepted must be within its limits,
 * and must not read: no input can have a valid proof.  It is then tried with one. */
#include "cli/fs/fs_key_file.h"
#include "gateway/fs/base/call.h"
#include "gateway/fs/base/format.h"
#include "gateway/fs/base/task.h"
#include "needle/check.h"
#include "needle/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_with_proof(struct arena *a, const Fs__Key *key, const Fs__Task *given)
{
    const Fs__Needle *n = given->needle;
    Fs__Needle *needle = FS_MESSAGE(Needle, needle, .volume = n->volume, .key = n->key, .cookie = n->cookie, .size = n->size);
    Fs__Task *task =
        FS_MESSAGE(Task, task, .kind = given->kind, .needle = needle, .offset = given->offset, .length = given->length);
    char head[FS_TASK_HEAD_BYTES];
    struct bytes data;

    needle->proof = fs_needle_proof(key, needle);
    if (fs_task_decode(a, key, fs_task_encode(task, head, sizeof head), &task, &data) == 0)
        CHECK(task->length != 0 && (uint64_t)task->offset + task->length <= fs_stored_bytes(FS_NEEDLE_BYTES));
}

static void decode_as_task(struct bytes input, bool is_read_only)
{
    uint8_t secret[FS_PROOF_SECRET_BYTES] = {1};
    const Fs__Key *key = FS_MESSAGE(Key, key, .is_read_only = is_read_only, .proof_secret = {sizeof secret, secret});
    struct arena arena = {0};
    struct bytes data;
    Fs__Task *task;
    int rc = fs_task_decode(&arena, key, input, &task, &data);

    if (rc == 0) {
        CHECK(task->kind != FS__TASK__KIND__READ && strlen(task->snapshot) < JOURNAL_NAME_MAX);
        CHECK(task->kind != FS__TASK__KIND__WRITE || (!is_read_only && data.n == fs_stored_bytes(task->length)));
        CHECK(data.p + data.n == input.p + input.n);
    }
    if (rc == DFS_EINVAL && task->needle != NULL)
        read_with_proof(&arena, key, task);
    arena_release(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct partition_key key;

    decode_as_task(bytes_of(data, size), false);
    decode_as_task(bytes_of(data, size), true);
    if (fs_key_file_parse(bytes_of(data, size), &key) || disk_key_file_parse(bytes_of(data, size), &key))
        CHECK(key.index < PARTITIONS_MAX && strnlen(key.gateways, sizeof key.gateways) < sizeof key.gateways);
    return 0;
}
