/* Builds the list of limits for the volume servers. */
#include "master/policy/limits.h"

#include <stdlib.h>

#include "master/policy/policy.h"
#include "needle/crc.h"

struct named_limit {
    MasterPb__CollectionLimit message;
    char collection[COLLECTION_NAME_MAX + 1];
};

/* Fills in all but the name.  Returns false if the collection has no limit. */
static bool limit_of(struct policies *policies, const struct collection_policy *p, MasterPb__CollectionLimit *out)
{
    master_pb__collection_limit__init(out);
    if (policy_enforces(policies->topology, p, POLICY_TTL))
        out->ttl = ttl_to_u32(p->ttl);
    if (quota_is_reached(policies, p)) {
        out->quota_bytes = p->quota_bytes;
        out->used_bytes = quota_usage(policies, p);
    }
    return out->ttl != 0 || out->quota_bytes != 0;
}

static uint32_t digest_of(struct policies *policies, const struct fsm_policies *stored, uint32_t count)
{
    MasterPb__CollectionLimit limit;
    uint32_t crc = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (!limit_of(policies, &stored->all[i], &limit))
            continue;
        uint64_t fields[] = {stored->all[i].hash, limit.ttl, limit.quota_bytes};

        crc = crc32c(crc, fields, sizeof fields);
    }
    return crc;
}

void policy_limits_update(struct policies *policies, struct policy_limits *l)
{
    const struct fsm_policies *stored = &raft_cluster_fsm(policies->raft)->policies;
    uint32_t count = master_leads(policies->self) ? stored->count : 0;
    struct policy_limits next = {.digest = digest_of(policies, stored, count)};

    if (next.digest == l->digest)
        return;
    next.all = calloc(count + 1, sizeof *next.all + sizeof(struct named_limit));
    if (next.all == NULL)
        return;
    struct named_limit *named = (struct named_limit *)(next.all + count);

    for (uint32_t i = 0; i < count; i++) {
        if (!limit_of(policies, &stored->all[i], &named[i].message))
            continue;
        named[i].message.collection = memcpy(named[i].collection, stored->all[i].collection, sizeof named[i].collection);
        next.all[next.count++] = &named[i].message;
    }
    policy_limits_release(l);
    *l = next;
}

void policy_limits_release(struct policy_limits *l)
{
    free(l->all);
    *l = (struct policy_limits){0};
}
