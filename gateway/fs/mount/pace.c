/* All sizes are times at the rate of the limit.  The mounts of a subvolume share that, so each also shrinks its buffer by the queue
 * that all of them have at the holder. */
#include "gateway/fs/mount/pace.h"

#define BUFFER_MS         2000u
#define BATCHES_PER_S     8u           /* so that the writes of other mounts wait little behind one */
#define BATCH_BYTES_MIN   (128u << 10) /* unless that takes over a second; it is too large to be deferred */
#define BUFFER_BATCHES    2u           /* that the buffer always takes, so that one is filled while another is stored */
#define OPEN_BATCHES_MAX  16u          /* beyond those that -iops commits in BUFFER_MS */
#define AHEAD_MS          1000u
#define AHEAD_DIVISOR     2u                  /* of what was read in sequence; so at most so much again is read in vain */
#define SNAPSHOT_LIMIT_MS 10000u              /* no result tells a mount of a snapshot that its limit is removed */
#define RATE_MAX          (UINT64_C(1) << 40) /* so that no product overflows */

static void adopt(struct mount *m, const Fs__Limit *limit)
{
    m->pace.limit =
        (struct rate_limit){.bytes_per_s = min_u64(limit->rate_bytes, RATE_MAX), .iops = min_u64(limit->iops, RATE_MAX)};
    m->pace.learned_ms = mount_now_ms(m);
    m->pace.backlog_end_ms = mount_now_ms(m) + limit->backlog_ms;
}

void pace_learn(struct mount *m, const Fs__Result *result)
{
    bool shows_absence = result->error == 0 && result->feed != NULL;

    if (m->is_snapshot)
        shows_absence = mount_now_ms(m) - m->pace.learned_ms >= SNAPSHOT_LIMIT_MS;
    if (result->limit != NULL)
        adopt(m, result->limit);
    else if (shows_absence)
        m->pace.limit = (struct rate_limit){0};
}

void pace_note_wait(struct mount *m, const Fs__Limit *limit, bool is_write)
{
    adopt(m, limit);
    for (struct destination *d = &m->base; d != NULL && is_write; d = d->next) {
        d->writes_advanced_ms = mount_now_ms(m);
        d->waiting_since_ms = mount_now_ms(m);
    }
}

bool pace_is_limited(const struct mount *m)
{
    return rate_limit_is_set(m->pace.limit);
}

/* ---- writing ---- */

void pace_count_batch(struct mount *m, struct pace_share *share, struct pace_share now)
{
    struct pace_load *before = share->is_open ? &m->pace.open : &m->pace.sealed;
    struct pace_load *after = now.is_open ? &m->pace.open : &m->pace.sealed;

    before->bytes -= share->bytes;
    before->batches -= share->bytes != 0;
    after->bytes += now.bytes;
    after->batches += now.bytes != 0;
    *share = now;
}

/* A batch is one operation, so smaller ones than the two limits allow together would not reach the rate. */
uint32_t pace_batch_bytes(const struct mount *m)
{
    struct rate_limit limit = m->pace.limit;

    if (limit.bytes_per_s == 0)
        return FS_NEEDLE_BYTES;
    uint64_t bytes = max_u64(limit.bytes_per_s / BATCHES_PER_S, min_u64(limit.bytes_per_s, BATCH_BYTES_MIN));

    if (limit.iops != 0)
        bytes = max_u64(bytes, limit.bytes_per_s / limit.iops);
    uint64_t blocks = (bytes + FS_BLOCK_BYTES - 1) / FS_BLOCK_BYTES;

    return (uint32_t)min_u64(blocks * FS_BLOCK_BYTES, FS_NEEDLE_BYTES);
}

/* How many written bytes may wait for their commit now. */
static uint64_t buffer_bytes(const struct mount *m)
{
    if (m->pace.limit.bytes_per_s == 0)
        return UINT64_MAX;
    uint64_t backlog_ms = m->pace.backlog_end_ms - min_u64(m->pace.backlog_end_ms, mount_now_ms(m));
    uint64_t buffer_ms = BUFFER_MS - min_u64(backlog_ms, BUFFER_MS);

    return max_u64(m->pace.limit.bytes_per_s * buffer_ms / 1000, (uint64_t)BUFFER_BATCHES * pace_batch_bytes(m));
}

static uint64_t batches_max(const struct mount *m)
{
    return m->pace.limit.iops != 0 ? m->pace.limit.iops * BUFFER_MS / 1000 : UINT32_MAX;
}

bool pace_is_buffer_full(const struct mount *m)
{
    const struct pace *p = &m->pace;

    return p->open.bytes + p->sealed.bytes > buffer_bytes(m) || p->sealed.batches > batches_max(m);
}

bool pace_has_too_much_open(const struct mount *m)
{
    return m->pace.open.bytes > buffer_bytes(m) || m->pace.open.batches > batches_max(m) + OPEN_BATCHES_MAX;
}

/* ---- reading ---- */

/* Under -iops alone, a large window saves operations. */
uint64_t pace_ahead_bytes(const struct mount *m, uint64_t window_bytes, uint64_t sequential_bytes)
{
    struct rate_limit limit = m->pace.limit;
    uint64_t streams = max_u64(m->streams, 1);

    if (limit.iops != 0)
        window_bytes = min_u64(window_bytes, limit.iops * MOUNT_IO_BYTES_MAX / streams);
    if (limit.bytes_per_s == 0)
        return window_bytes;
    window_bytes = min_u64(window_bytes, limit.bytes_per_s * AHEAD_MS / 1000 / streams);
    sequential_bytes -= min_u64(sequential_bytes, MOUNT_IO_BYTES_MAX); /* the kernel may have read that ahead itself */
    return min_u64(window_bytes, sequential_bytes / AHEAD_DIVISOR);
}
