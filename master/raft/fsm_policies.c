/* Encodes and applies changes to the collections' policies. */
#include "master/raft/fsm_policies.h"

#include <stdlib.h>

#include "master/raft/fsm_sets.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

/* ---- bytes ---- */

static void code_collection(struct codec *c, char name[COLLECTION_NAME_MAX + 1])
{
    char text[COLLECTION_NAME_MAX + 1];

    codec_text(c, name, COLLECTION_NAME_MAX + 1);
    codec_require(c, collection_name_text(bytes_str(name), text) == 0 && strcmp(text, name) == 0);
}

static void code_replication(struct codec *c, struct replica_placement *replication)
{
    uint8_t byte = replica_placement_to_byte(*replication);

    codec_u8(c, &byte);
    codec_require(c, replica_placement_from_byte(byte, replication) == 0);
}

static void code_disk(struct codec *c, char name[DISK_TYPE_NAME_MAX + 1])
{
    char canonical[DISK_TYPE_NAME_MAX + 1];

    codec_text(c, name, DISK_TYPE_NAME_MAX + 1);
    disk_type_name(bytes_str(name), canonical);
    codec_require(c, strcmp(canonical, name) == 0);
}

static void code_ttl(struct codec *c, struct ttl *ttl)
{
    codec_u8(c, &ttl->count);
    codec_u8(c, &ttl->unit);
    codec_require(c, !ttl_is_none(*ttl) && ttl->unit <= TTL_YEAR);
}

static void code_erasure_code(struct codec *c, struct code_policy *code)
{
    codec_u8(c, &code->k);
    codec_u8(c, &code->m);
    codec_u8(c, &code->survive);
    codec_u8(c, &code->domain);
    codec_u32(c, &code->quiet_s);
    codec_require(c, code_policy_is_valid(code));
}

void policy_change_code(struct codec *c, struct policy_change *change)
{
    struct collection_policy *to = &change->to;

    code_collection(c, to->collection);
    codec_u32(c, &change->replaces);
    if (c->reads && c->rc == 0 && (change->replaces & ~(uint32_t)POLICY_FIELDS) != 0)
        c->rc = DFS_EVERSION;
    codec_u32(c, &to->fields);
    codec_require(c, (to->fields & ~change->replaces) == 0);
    if (policy_sets(to, POLICY_REPLICATION))
        code_replication(c, &to->replication);
    if (policy_sets(to, POLICY_DISK))
        code_disk(c, to->disk);
    if (policy_sets(to, POLICY_TTL))
        code_ttl(c, &to->ttl);
    if (policy_sets(to, POLICY_QUOTA)) {
        codec_u64(c, &to->quota_bytes);
        codec_require(c, to->quota_bytes != 0);
    }
    if (policy_sets(to, POLICY_USAGE))
        codec_u64(c, &to->usage_bytes);
    if (policy_sets(to, POLICY_CODE))
        code_erasure_code(c, &to->code);
    if (policy_sets(to, POLICY_COLD_DISK))
        code_disk(c, to->cold_disk);
    if (policy_sets(to, POLICY_COLD_AFTER))
        codec_u32(c, &to->cold_after_s);
}

struct policy_change policy_as_change(const struct collection_policy *p)
{
    return (struct policy_change){p->fields | (POLICY_FIELDS & ~(uint32_t)(POLICY_CODE | POLICY_COLD)), *p};
}

/* ---- lookups ---- */

static uint32_t position(const struct fsm_policies *p, uint64_t hash)
{
    return lower_bound_u64(p->all, sizeof *p->all, p->count, hash);
}

const struct collection_policy *fsm_policies_find(const struct fsm_policies *p, uint64_t hash)
{
    uint32_t at = position(p, hash);

    return at < p->count && p->all[at].hash == hash ? &p->all[at] : NULL;
}

/* ---- changes ---- */

/* The policy that has the field's value after the change. */
static const struct collection_policy *source_of(const struct collection_policy *old, const struct policy_change *change,
                                                 enum policy_field field)
{
    static const struct collection_policy unset;
    const struct collection_policy *from = (change->replaces & field) != 0 ? &change->to : old;

    return policy_sets(from, field) ? from : &unset;
}

struct collection_policy fsm_policies_preview(const struct fsm_policies *p, const struct policy_change *change)
{
    struct collection_policy next = {.hash = fsm_collection_hash(change->to.collection)};
    const struct collection_policy *old = fsm_policies_find(p, next.hash);

    memcpy(next.collection, change->to.collection, sizeof next.collection);
    next.fields = (old != NULL ? old->fields & ~change->replaces : 0) | change->to.fields;
    next.replication = source_of(old, change, POLICY_REPLICATION)->replication;
    next.has_temporary_replication = old != NULL && old->has_temporary_replication && (change->replaces & POLICY_REPLICATION) == 0;
    memcpy(next.disk, source_of(old, change, POLICY_DISK)->disk, sizeof next.disk);
    next.ttl = source_of(old, change, POLICY_TTL)->ttl;
    next.code = source_of(old, change, POLICY_CODE)->code;
    next.quota_bytes = source_of(old, change, POLICY_QUOTA)->quota_bytes;
    memcpy(next.cold_disk, source_of(old, change, POLICY_COLD_DISK)->cold_disk, sizeof next.cold_disk);
    if (policy_sets(&next, POLICY_COLD_DISK))
        next.cold_after_s = source_of(old, change, POLICY_COLD_AFTER)->cold_after_s;
    else
        next.fields &= ~(uint32_t)POLICY_COLD_AFTER;
    if (policy_sets(&next, POLICY_QUOTA))
        next.usage_bytes = source_of(old, change, POLICY_USAGE)->usage_bytes;
    else
        next.fields &= ~(uint32_t)POLICY_USAGE;
    return next;
}

int fsm_policies_apply(struct fsm_policies *p, const struct policy_change *change)
{
    struct collection_policy next = fsm_policies_preview(p, change);
    uint32_t at = position(p, next.hash);

    if (fsm_policies_find(p, next.hash) == NULL) {
        if (next.fields == 0 || p->count == FSM_POLICIES_MAX)
            return 0;
        if (!ARRAY_RESERVE(p->all, p->cap, p->count + 1))
            return DFS_ENOMEM;
        ARRAY_INSERT(p->all, p->count, at, next);
    }
    if (next.fields != 0)
        p->all[at] = next;
    else
        ARRAY_REMOVE(p->all, p->count, at);
    return 0;
}

void fsm_policies_release(struct fsm_policies *p)
{
    free(p->all);
    *p = (struct fsm_policies){0};
}
