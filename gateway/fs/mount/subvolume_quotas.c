/* Keeps an entry for each subvolume that the mount has changed or asked about. */
#include "gateway/fs/mount/subvolume_quotas.h"

#include "needle/array.h"
#include "needle/bytes.h"
#include "needle/order.h"

uint64_t usage_left_bytes(const Fs__Usage *usage)
{
    if (usage->quota_bytes == 0)
        return UINT64_MAX;
    return usage->quota_bytes - min_u64(usage->quota_bytes, usage->bytes);
}

void subvolume_quotas_learn(struct subvolume_quotas *q, const Fs__Usage *usage, struct destination *destination, uint64_t now_ms)
{
    uint32_t i = lower_bound_u64(q->v, sizeof *q->v, q->count, usage->subvolume);

    if (i == q->count || q->v[i].subvolume != usage->subvolume) {
        if (!ARRAY_RESERVE(q->v, q->cap, q->count + 1))
            return;
        ARRAY_INSERT(q->v, q->count, i, (struct subvolume_quota){0});
    }
    q->v[i] = (struct subvolume_quota){.subvolume = usage->subvolume,
                                       .left_bytes = usage_left_bytes(usage),
                                       .destination = destination,
                                       .learned_ms = now_ms,
                                       .asked_ms = now_ms};
}

struct subvolume_quota *subvolume_quotas_find(const struct subvolume_quotas *q, uint64_t subvolume)
{
    uint32_t i = lower_bound_u64(q->v, sizeof *q->v, q->count, subvolume);

    return i < q->count && q->v[i].subvolume == subvolume ? &q->v[i] : NULL;
}
