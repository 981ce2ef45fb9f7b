/* Keeps the waiters of all inodes in one sorted array. */
#include "gateway/fs/store/lock_queue.h"

#include "needle/array.h"
#include "net/sys/clock.h"

void fs_lock_queue_expire(struct fs_lock_queue *q)
{
    uint64_t now_ms = clock_mono_ms();
    uint32_t kept = 0;

    for (uint32_t i = 0; i < q->count; i++)
        if (now_ms - q->waiters[i].heard_ms < FS_WAITER_SILENT_MS)
            q->waiters[kept++] = q->waiters[i];
    q->count = kept;
}

static struct fs_waiter *find(const struct fs_lock_queue *q, uint64_t client, uint64_t id)
{
    for (uint32_t i = 0; i < q->count; i++)
        if (q->waiters[i].client == client && q->waiters[i].id == id)
            return &q->waiters[i];
    return NULL;
}

struct fs_waiter *fs_lock_queue_enter(struct fs_lock_queue *q, uint64_t client, const Fs__Waiter *waiter, uint64_t inode,
                                      const Fs__Lock *lock)
{
    uint64_t now_ms = clock_mono_ms();
    int64_t began_ms = (int64_t)now_ms - waiter->waited_ms;
    struct fs_waiter *w = find(q, client, waiter->id);

    if (w != NULL) {
        w->heard_ms = now_ms;
        return w;
    }
    if (q->count == FS_WAITERS_MAX || !ARRAY_RESERVE(q->waiters, q->cap, q->count + 1))
        return NULL;
    for (w = &q->waiters[q->count]; w > q->waiters && w[-1].began_ms > began_ms; w--)
        w[0] = w[-1];
    q->count++;
    *w = (struct fs_waiter){
        .client = client,
        .id = waiter->id,
        .inode = inode,
        .lock = *lock,
        .began_ms = began_ms,
        .heard_ms = now_ms,
        .blocked_ms = now_ms,
    };
    w->lock.base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&fs__lock__descriptor); /* unknown fields are in the call's arena */
    return w;
}

void fs_lock_queue_leave(struct fs_lock_queue *q, uint64_t client, uint64_t id)
{
    struct fs_waiter *w = find(q, client, id);

    if (w == NULL)
        return;
    ARRAY_REMOVE(q->waiters, q->count, (size_t)(w - q->waiters));
}

void fs_lock_queue_release(struct fs_lock_queue *q)
{
    free(q->waiters);
    *q = (struct fs_lock_queue){0};
}
