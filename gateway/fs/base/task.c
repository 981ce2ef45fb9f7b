/* Encodes and validates tasks. */
#include "gateway/fs/base/task.h"

#include <sodium.h>

#include "gateway/fs/base/format.h"
#include "needle/check.h"
#include "needle/err.h"

#define LENGTH_BYTES 2u

uint64_t fs_needle_proof(const Fs__Key *key, const Fs__Needle *needle)
{
    uint8_t text[20], hash[crypto_shorthash_BYTES];

    static_assert(FS_PROOF_SECRET_BYTES == crypto_shorthash_KEYBYTES && sizeof hash == sizeof(uint64_t), "those of SipHash");
    CHECK(key->proof_secret.len == FS_PROOF_SECRET_BYTES);
    be32_put(text, needle->volume);
    be64_put(text + 4, needle->key);
    be32_put(text + 12, needle->cookie);
    be32_put(text + 16, needle->size);
    crypto_shorthash(hash, text, sizeof text, key->proof_secret.data);
    return be64_get(hash);
}

/* Protobuf merges messages that follow each other. */
struct bytes fs_task_extend(const Fs__Task *more, char *out, size_t cap)
{
    size_t old_bytes = be16_get(out);
    size_t bytes = old_bytes + fs__task__get_packed_size(more);

    CHECK(LENGTH_BYTES + bytes <= cap);
    be16_put(out, (uint16_t)bytes);
    fs__task__pack(more, (uint8_t *)out + LENGTH_BYTES + old_bytes);
    return bytes_of(out, LENGTH_BYTES + bytes);
}

struct bytes fs_task_encode(const Fs__Task *task, char *out, size_t cap)
{
    be16_put(out, 0);
    return fs_task_extend(task, out, cap);
}

static bool is_proven(const Fs__Key *key, const Fs__Needle *needle)
{
    return needle->proof == fs_needle_proof(key, needle) && needle->size <= FS_NEEDLE_BYTES;
}

static bool may_read(const Fs__Key *key, const Fs__Task *task)
{
    const Fs__Needle *needle = task->needle;

    return needle != NULL && is_proven(key, needle) && task->length != 0 &&
           (uint64_t)task->offset + task->length <= fs_stored_bytes(needle->size);
}

static int check(const Fs__Key *key, const Fs__Task *task, struct bytes data)
{
    /* A pin with a colon is no snapshot. */
    if (strlen(task->snapshot) >= JOURNAL_NAME_MAX || strchr(task->snapshot, ':') != NULL)
        return DFS_EPROTO;
    switch (task->kind) {
    case FS__TASK__KIND__ATTACH:
    case FS__TASK__KIND__LIST_SNAPSHOTS:
        return 0;
    case FS__TASK__KIND__READ:
        return may_read(key, task) ? 0 : DFS_EINVAL;
    case FS__TASK__KIND__WRITE:
        if (key->is_read_only)
            return DFS_EREADONLY;
        return task->length != 0 && task->length <= FS_NEEDLE_BYTES && data.n == fs_stored_bytes(task->length) ? 0 : DFS_EPROTO;
    case FS__TASK__KIND__RESERVE:
        if (key->is_read_only)
            return DFS_EREADONLY;
        return task->length != 0 && task->length <= FS_NEEDLE_BYTES && task->ticket != 0 ? 0 : DFS_EPROTO;
    case FS__TASK__KIND__SNAPSHOT_CALL:
        return task->snapshot[0] != '\0' ? 0 : DFS_EPROTO;
    case FS__TASK__KIND__ROUTE:
        return task->needle == NULL || is_proven(key, task->needle) ? 0 : DFS_EINVAL;
    default:
        return DFS_EPROTO;
    }
}

int fs_task_decode(struct arena *a, const Fs__Key *key, struct bytes request, Fs__Task **out, struct bytes *data)
{
    size_t head = request.n >= LENGTH_BYTES ? LENGTH_BYTES + be16_get(request.p) : SIZE_MAX;

    if (head > request.n || head > FS_TASK_HEAD_MAX)
        return DFS_EPROTO;
    *data = bytes_of(request.p + head, request.n - head);
    *out = arena_unpack(a, &fs__task__descriptor, bytes_of(request.p + LENGTH_BYTES, head - LENGTH_BYTES));
    if (*out == NULL)
        return a->failed ? DFS_ENOMEM : DFS_EPROTO;
    return check(key, *out, *data);
}
