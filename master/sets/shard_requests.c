/* The changes of shard sets that the planner and operators request (shard_sets.h). */
#include <stdlib.h>

#include "master/sets/changes.h"
#include "master/sets/shard_notes.h"
#include "master/sets/shard_rules.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

static int get_volume(struct controller *k, uint32_t volume_id, struct set_view *s)
{
    const struct shard_volume *note = id_table_find(&k->shard_volumes, volume_id);

    CHECK(k->rules);
    if (!set_view_get(k, volume_id, s))
        return DFS_ENOTFOUND;
    return s->changing || (note != NULL && note->begun != 0) ? DFS_EBUSY : 0;
}

static int get_shard_set(struct controller *k, uint32_t volume_id, uint64_t id, struct shard_set_view *v)
{
    CHECK(k->rules);
    return !shard_set_view_get(k, volume_id, id, v) ? DFS_ENOTFOUND : v->changing ? DFS_EBUSY : 0;
}

static int recode(struct controller *k, const struct set_view *s, const struct set_coding *coding)
{
    struct decision v;
    int rc = rules_recode(s, coding, &v);

    return rc == 0 && v.changes ? changes_add(k, s, &v) : rc;
}

static int commit(struct controller *k, struct shard_record *r)
{
    r->generation++;
    return r->generation != 0 && shard_record_is_valid(r) ? changes_add_shard_set(k, r) : DFS_EINVAL;
}

static bool can_hold(struct controller *k, uint32_t location)
{
    const struct session *a = location != 0 && location <= k->fsm->location_count ? soft_state_location(k, location)->owner : NULL;

    return a != NULL && controller_sees_live(a->node);
}

int shard_sets_want_replicas(struct controller *k, uint32_t volume_id, uint32_t replicas)
{
    struct set_view s;
    int rc = replicas <= FSM_REPLICAS_MAX ? get_volume(k, volume_id, &s) : DFS_EINVAL;

    if (rc != 0 || s.set.coding.replicas == replicas)
        return rc;
    struct set_coding coding = s.set.coding;

    coding.replicas = (uint8_t)replicas;
    return recode(k, &s, &coding);
}

const char *shard_sets_why_no_encode(const struct set_view *s)
{
    if (set_coding_find(&s->set.coding, SHARD_SET_NEXT) != 0)
        return "it is already being encoded";
    if (s->set.coding.ids[0] != 0 && s->set.coding.ids[1] != 0)
        return "its previous shard set is not retired yet";
    if (s->set.flags & SET_IS_UNCONFIRMED)
        return "its replica set is unconfirmed";
    FOREACH_REPLICA (c, s) {
        if (c->role == ROLE_OUTSIDE)
            continue;
        if (c->retiring || (!(s->set.flags & SET_IS_UNMANAGED) && !replica_view_is_healthy(s, c)))
            return "a replica is offline or not in sync";
    }
    if (s->set.count < 2 || (s->set.flags & SET_IS_UNMANAGED))
        return "it has fewer than two replicas in sync";
    return s->undecodable ? "too few of its present shards are available" : NULL;
}

static int place(struct controller *k, struct shard_record *r, const uint32_t *locations)
{
    for (uint32_t shard = 0; shard < (uint32_t)r->data_shards + r->parity_shards; shard++) {
        if (!can_hold(k, locations[shard]))
            return DFS_EDENIED;
        for (uint32_t other = 0; other < shard; other++)
            if (locations[other] == locations[shard])
                return DFS_EINVAL;
        shard_record_put(r, shard, locations[shard], HOLDER_ADMITTED);
    }
    return 0;
}

/* The record comes first.  The review that follows lists it as next; a later leader would delete it as unused. */
int shard_sets_encode(struct controller *k, uint32_t volume_id, uint32_t data_shards, uint32_t parity_shards,
                      const uint32_t *locations)
{
    struct shard_record r = {.volume_id = volume_id, .data_shards = (uint8_t)data_shards, .parity_shards = (uint8_t)parity_shards};
    struct set_view s;
    int rc = (uint64_t)data_shards + parity_shards <= FSM_SHARDS_MAX ? get_volume(k, volume_id, &s) : DFS_EINVAL;

    if (rc == 0)
        rc = shard_sets_why_no_encode(&s) == NULL ? place(k, &r, locations) : DFS_EDENIED;
    if (rc != 0)
        return rc;
    while (r.id == 0) /* a counter could repeat after a lost log */
        r.id = rand_u64();
    r.encoder = shard_rules_worker(&s, r.id, 0);
    if (soft_state_location(k, r.encoder)->owner->acked_heartbeat == 0) /* it would take the record for an old one */
        return DFS_EBUSY;
    struct shard_volume *note = shard_notes_volume(k, volume_id);

    rc = note != NULL ? commit(k, &r) : DFS_ENOMEM;
    if (rc != 0)
        return rc;
    note->begun = r.id;
    free(note->failure);
    note->failure = NULL;
    return 0;
}

static int change_state(struct controller *k, uint32_t volume_id, enum shard_set_state from, enum shard_set_state to)
{
    struct set_view s;
    int rc = get_volume(k, volume_id, &s);

    if (rc != 0)
        return rc;
    struct set_coding coding = s.set.coding;
    uint64_t id = set_coding_find(&coding, from);

    if (id == 0)
        return DFS_ENOTFOUND;
    set_coding_put(&coding, id, to);
    return recode(k, &s, &coding);
}

int shard_sets_cancel_encode(struct controller *k, uint32_t volume_id)
{
    return change_state(k, volume_id, SHARD_SET_NEXT, SHARD_SET_UNLISTED);
}

int shard_sets_decode(struct controller *k, uint32_t volume_id)
{
    return change_state(k, volume_id, SHARD_SET_CURRENT, SHARD_SET_OLD);
}

int shard_sets_rebuild(struct controller *k, uint32_t volume_id, uint64_t id, uint32_t shard, uint32_t location)
{
    struct shard_set_view v;
    int rc = get_shard_set(k, volume_id, id, &v);

    if (rc != 0)
        return rc;
    if (shard >= (uint32_t)v.record.data_shards + v.record.parity_shards)
        return DFS_EINVAL;
    uint32_t incoming = shard_record_holder(&v.record, shard, HOLDER_INCOMING);
    const struct holder_view *admitted = shard_set_view_holder(&v, shard, HOLDER_ADMITTED);

    if (v.state < SHARD_SET_CURRENT || !can_hold(k, location) ||
        (admitted != NULL && admitted->location == location && (!admitted->heard || holder_view_is_usable(admitted))))
        return DFS_EDENIED;
    if (incoming == location)
        return 0;
    if (incoming != 0)
        shard_record_put(&v.record, shard, incoming, HOLDER_RELEASED);
    return shard_record_put(&v.record, shard, location, HOLDER_INCOMING) ? commit(k, &v.record) : DFS_ENOSPC;
}

int shard_sets_cancel_rebuild(struct controller *k, uint32_t volume_id, uint64_t id, uint32_t shard)
{
    struct shard_set_view v;
    int rc = get_shard_set(k, volume_id, id, &v);
    uint32_t incoming = rc == 0 ? shard_record_holder(&v.record, shard, HOLDER_INCOMING) : 0;

    if (incoming == 0)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    shard_record_put(&v.record, shard, incoming, HOLDER_RELEASED);
    return commit(k, &v.record);
}

/* Without a replica set, only the absence of every replica shows that nobody uses the shards. */
static bool may_discard(struct controller *k, const struct shard_set_view *v)
{
    struct set_view s;

    set_view_get(k, v->record.volume_id, &s);
    if (s.set.generation == 0)
        return s.count == 0 && s.volume == NULL && !s.partial;
    return v->state == SHARD_SET_UNLISTED && shard_rules_is_unused(&s, v->record.id);
}

static int discard(struct controller *k, uint32_t volume_id, uint64_t id)
{
    struct shard_volume *note = id_table_find(&k->shard_volumes, volume_id);
    struct shard_set_view v;

    if (shard_set_view_get(k, volume_id, id, &v) || !may_discard(k, &v))
        return DFS_EDENIED;
    if (v.changing)
        return note->discarded == id ? 0 : DFS_EBUSY;
    note->discarded = id;
    FOREACH_HOLDER (h, &v)
        shard_record_put(&v.record, h->shard, h->location, HOLDER_RELEASED);
    shard_rules_delete(&v.record, 0);
    return commit(k, &v.record);
}

static bool has_unknown(struct controller *k, uint32_t volume_id, uint64_t id)
{
    for (const struct shard_note *n = shard_notes_first(k, volume_id); n != NULL; n = n->next)
        if (n->id == id && shard_note_is_unknown(k, n))
            return true;
    return false;
}

/* Files without a manifest are filed apart from the others, and come last. */
int shard_sets_discard(struct controller *k, uint64_t id)
{
    int rc = DFS_ENOTFOUND;

    for (const uint32_t *at = id_table_next(&k->unknown_shards, 0); at != NULL; at = id_table_next(&k->unknown_shards, *at))
        if (has_unknown(k, *at, id) && (rc = discard(k, *at, id)) != 0)
            break;
    return rc;
}
