/* The changes of shard sets that the planner and operators request (shard_sets.h). */
#include <stdlib.h>

#include "master/sets/changes.h"
#include "master/sets/shard_notes.h"
#include "master/sets/shard_rules.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

static int get_volume(struct controller *controller, uint32_t volume_id, struct set_view *s)
{
    const struct shard_volume *note = id_table_find(&controller->shard_volumes, volume_id);

    CHECK(controller->rules);
    if (!set_view_get(controller, volume_id, s))
        return DFS_ENOTFOUND;
    return s->changing || (note != NULL && note->begun != 0) ? DFS_EBUSY : 0;
}

static int get_shard_set(struct controller *controller, uint32_t volume_id, uint64_t id, struct shard_set_view *v)
{
    CHECK(controller->rules);
    return !shard_set_view_get(controller, volume_id, id, v) ? DFS_ENOTFOUND : v->changing ? DFS_EBUSY : 0;
}

static int recode(struct controller *controller, const struct set_view *s, const struct set_coding *coding)
{
    struct decision decision;
    int rc = rules_recode(s, coding, &decision);

    return rc == 0 && decision.changes ? changes_add(controller, s, &decision) : rc;
}

static int commit(struct controller *controller, struct shard_record *r)
{
    r->generation++;
    return r->generation != 0 && shard_record_is_valid(r) ? changes_add_shard_set(controller, r) : DFS_EINVAL;
}

static bool can_hold(struct controller *controller, uint32_t location)
{
    const struct session *session =
        location != 0 && location <= controller->fsm->location_count ? soft_state_location(controller, location)->owner : NULL;

    return session != NULL && controller_sees_live(session->node);
}

int shard_sets_want_replicas(struct controller *controller, uint32_t volume_id, uint32_t replicas)
{
    struct set_view s;
    int rc = replicas <= FSM_REPLICAS_MAX ? get_volume(controller, volume_id, &s) : DFS_EINVAL;

    if (rc != 0 || s.set.coding.replicas == replicas)
        return rc;
    struct set_coding coding = s.set.coding;

    coding.replicas = (uint8_t)replicas;
    return recode(controller, &s, &coding);
}

const char *shard_sets_why_no_encode(const struct set_view *s)
{
    if (set_coding_find(&s->set.coding, SHARD_SET_NEXT) != 0)
        return "it is already being encoded";
    if (s->set.coding.ids[0] != 0 && s->set.coding.ids[1] != 0)
        return "its previous shard set is not retired yet";
    if (s->set.flags & SET_IS_UNCONFIRMED)
        return "its replica set is unconfirmed";
    FOREACH_REPLICA (replica, s) {
        if (replica->role == ROLE_OUTSIDE)
            continue;
        if (replica->retiring || (!(s->set.flags & SET_IS_UNMANAGED) && !replica_view_is_healthy(s, replica)))
            return "a replica is offline or not in sync";
    }
    if (s->set.count < 2 || (s->set.flags & SET_IS_UNMANAGED))
        return "it has fewer than two replicas in sync";
    return s->undecodable ? "too few of its present shards are available" : NULL;
}

static int place(struct controller *controller, struct shard_record *r, const uint32_t *locations)
{
    for (uint32_t shard = 0; shard < (uint32_t)r->data_shards + r->parity_shards; shard++) {
        if (!can_hold(controller, locations[shard]))
            return DFS_EDENIED;
        for (uint32_t other = 0; other < shard; other++)
            if (locations[other] == locations[shard])
                return DFS_EINVAL;
        shard_record_put(r, shard, locations[shard], HOLDER_ADMITTED);
    }
    return 0;
}

/* The record comes first.  The review that follows lists it as next; a later leader would delete it as unused. */
int shard_sets_encode(struct controller *controller, uint32_t volume_id, uint32_t data_shards, uint32_t parity_shards,
                      const uint32_t *locations)
{
    struct shard_record r = {.volume_id = volume_id, .data_shards = (uint8_t)data_shards, .parity_shards = (uint8_t)parity_shards};
    struct set_view s;
    int rc = (uint64_t)data_shards + parity_shards <= FSM_SHARDS_MAX ? get_volume(controller, volume_id, &s) : DFS_EINVAL;

    if (rc == 0)
        rc = shard_sets_why_no_encode(&s) == NULL ? place(controller, &r, locations) : DFS_EDENIED;
    if (rc != 0)
        return rc;
    while (r.id == 0) /* a counter could repeat after a lost log */
        r.id = rand_u64();
    r.encoder = shard_rules_worker(&s, r.id, 0);
    if (soft_state_location(controller, r.encoder)->owner->acked_heartbeat == 0) /* it would take the record for an old one */
        return DFS_EBUSY;
    struct shard_volume *note = shard_notes_volume(controller, volume_id);

    rc = note != NULL ? commit(controller, &r) : DFS_ENOMEM;
    if (rc != 0)
        return rc;
    note->begun = r.id;
    free(note->failure);
    note->failure = NULL;
    return 0;
}

static int change_state(struct controller *controller, uint32_t volume_id, enum shard_set_state from, enum shard_set_state to)
{
    struct set_view s;
    int rc = get_volume(controller, volume_id, &s);

    if (rc != 0)
        return rc;
    struct set_coding coding = s.set.coding;
    uint64_t id = set_coding_find(&coding, from);

    if (id == 0)
        return DFS_ENOTFOUND;
    set_coding_put(&coding, id, to);
    return recode(controller, &s, &coding);
}

int shard_sets_cancel_encode(struct controller *controller, uint32_t volume_id)
{
    return change_state(controller, volume_id, SHARD_SET_NEXT, SHARD_SET_UNLISTED);
}

int shard_sets_decode(struct controller *controller, uint32_t volume_id)
{
    return change_state(controller, volume_id, SHARD_SET_CURRENT, SHARD_SET_OLD);
}

int shard_sets_rebuild(struct controller *controller, uint32_t volume_id, uint64_t id, uint32_t shard, uint32_t location)
{
    struct shard_set_view v;
    int rc = get_shard_set(controller, volume_id, id, &v);

    if (rc != 0)
        return rc;
    if (shard >= (uint32_t)v.record.data_shards + v.record.parity_shards)
        return DFS_EINVAL;
    uint32_t incoming = shard_record_holder(&v.record, shard, HOLDER_INCOMING);
    const struct holder_view *admitted = shard_set_view_holder(&v, shard, HOLDER_ADMITTED);

    if (v.state < SHARD_SET_CURRENT || !can_hold(controller, location) ||
        (admitted != NULL && admitted->location == location && (!admitted->heard || holder_view_is_usable(admitted))))
        return DFS_EDENIED;
    if (incoming == location)
        return 0;
    if (incoming != 0)
        shard_record_put(&v.record, shard, incoming, HOLDER_RELEASED);
    return shard_record_put(&v.record, shard, location, HOLDER_INCOMING) ? commit(controller, &v.record) : DFS_ENOSPC;
}

int shard_sets_cancel_rebuild(struct controller *controller, uint32_t volume_id, uint64_t id, uint32_t shard)
{
    struct shard_set_view v;
    int rc = get_shard_set(controller, volume_id, id, &v);
    uint32_t incoming = rc == 0 ? shard_record_holder(&v.record, shard, HOLDER_INCOMING) : 0;

    if (incoming == 0)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    shard_record_put(&v.record, shard, incoming, HOLDER_RELEASED);
    return commit(controller, &v.record);
}

/* Without a replica set, only the absence of every replica shows that nobody uses the shards. */
static bool may_discard(struct controller *controller, const struct shard_set_view *v)
{
    struct set_view s;

    set_view_get(controller, v->record.volume_id, &s);
    if (s.set.generation == 0)
        return s.count == 0 && s.volume == NULL && !s.partial;
    return v->state == SHARD_SET_UNLISTED && shard_rules_is_unused(&s, v->record.id);
}

static int discard(struct controller *controller, uint32_t volume_id, uint64_t id)
{
    struct shard_volume *note = id_table_find(&controller->shard_volumes, volume_id);
    struct shard_set_view v;

    if (shard_set_view_get(controller, volume_id, id, &v) || !may_discard(controller, &v))
        return DFS_EDENIED;
    if (v.changing)
        return note->discarded == id ? 0 : DFS_EBUSY;
    note->discarded = id;
    FOREACH_HOLDER (h, &v)
        shard_record_put(&v.record, h->shard, h->location, HOLDER_RELEASED);
    shard_rules_delete(&v.record, 0);
    return commit(controller, &v.record);
}

static bool has_unknown(struct controller *controller, uint32_t volume_id, uint64_t id)
{
    for (const struct shard_note *n = shard_notes_first(controller, volume_id); n != NULL; n = n->next)
        if (n->id == id && shard_note_is_unknown(controller, n))
            return true;
    return false;
}

/* Files without a manifest are filed apart from the others, and come last. */
int shard_sets_discard(struct controller *controller, uint64_t id)
{
    int rc = DFS_ENOTFOUND;

    for (const uint32_t *at = id_table_next(&controller->unknown_shards, 0); at != NULL;
         at = id_table_next(&controller->unknown_shards, *at))
        if (has_unknown(controller, *at, id) && (rc = discard(controller, *at, id)) != 0)
            break;
    return rc;
}
