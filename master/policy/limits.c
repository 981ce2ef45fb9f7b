/* Builds the list of limits for the volume servers. */
#include "master/policy/limits.h"

#include <stdlib.h>

#include "master/master.h"
#include "needle/crc.h"

struct named_limit {
    MasterPb__CollectionLimit message;
    char collection[COLLECTION_NAME_MAX + 1];
};

/* Fills in all but the name.  Returns false if the collection has no limit. */
static bool limit_of(struct master_server *m, const struct collection_policy *p, MasterPb__CollectionLimit *out)
{
    master_pb__collection_limit__init(out);
    if (policy_enforces(m, p, POLICY_TTL))
        out->ttl = ttl_to_u32(p->ttl);
    if (quota_is_reached(m, p)) {
        out->quota_bytes = p->quota_bytes;
        out->used_bytes = quota_usage(m, p);
    }
    return out->ttl != 0 || out->quota_bytes != 0;
}

static uint32_t digest_of(struct master_server *m, const struct fsm_policies *policies, uint32_t count)
{
    MasterPb__CollectionLimit limit;
    uint32_t crc = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (!limit_of(m, &policies->all[i], &limit))
            continue;
        uint64_t fields[] = {policies->all[i].hash, limit.ttl, limit.quota_bytes};

        crc = crc32c(crc, fields, sizeof fields);
    }
    return crc;
}

void policy_limits_update(struct master_server *m, struct policy_limits *l)
{
    const struct fsm_policies *policies = &raft_cluster_fsm(m->raft)->policies;
    uint32_t count = master_leads(m) ? policies->count : 0;
    struct policy_limits next = {.digest = digest_of(m, policies, count)};

    if (next.digest == l->digest)
        return;
    next.all = calloc(count + 1, sizeof *next.all + sizeof(struct named_limit));
    if (next.all == NULL)
        return;
    struct named_limit *named = (struct named_limit *)(next.all + count);

    for (uint32_t i = 0; i < count; i++) {
        if (!limit_of(m, &policies->all[i], &named[i].message))
            continue;
        named[i].message.collection = memcpy(named[i].collection, policies->all[i].collection, sizeof named[i].collection);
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
