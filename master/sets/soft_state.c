/* The leader's tables of touched volumes, replica reports and location states. */
#include "master/sets/soft_state.h"

#include <stdlib.h>
#include <string.h>

#include "master/sets/node_health.h"
#include "master/sets/shard_notes.h"
#include "master/sets/updates.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/order.h"

#define WHY_BYTES_MAX     300u
#define REPLICA_NOTES_MAX (3ull * TOPOLOGY_VOLUMES_MAX)
#define BLOCK_IDS         32u
/* A leader that is still in office after this time has no better successor, and deletes must not wait for one. */
#define DOUBT_MAX_MS      30000u

struct touched_block {
    uint32_t number; /* volume id / BLOCK_IDS + 1 */
    uint32_t bits;
};

/* ---- lists of ids ---- */

bool id_list_add(struct id_list *l, uint32_t id)
{
    if (!ARRAY_RESERVE(l->ids, l->cap, l->count + 1))
        return false;
    l->ids[l->count++] = id;
    return true;
}

static void id_list_remove(struct id_list *l, uint32_t id)
{
    for (uint32_t i = l->count; i-- > 0;) {
        if (l->ids[i] == id) {
            l->ids[i] = l->ids[--l->count];
            return;
        }
    }
}

void id_list_tidy(struct id_list *l)
{
    uint32_t kept = 1;

    if (l->count == 0)
        return;
    qsort(l->ids, l->count, sizeof *l->ids, order_by_u32);
    for (uint32_t i = 1; i < l->count; i++)
        if (l->ids[i] != l->ids[kept - 1])
            l->ids[kept++] = l->ids[i];
    l->count = kept;
}

uint32_t id_list_position(const struct id_list *l, uint32_t id)
{
    const uint32_t *found = bsearch(&id, l->ids, l->count, sizeof id, order_by_u32);

    CHECK(found != NULL);
    return (uint32_t)(found - l->ids);
}

void id_list_release(struct id_list *l)
{
    free(l->ids);
    *l = (struct id_list){0};
}

/* ---- volumes ---- */

void soft_state_wake(struct controller *k)
{
    if (!loop_timer_pending(&k->work))
        loop_timer_set(&k->work, 0);
}

struct volume_note *soft_state_volume(struct controller *k, uint32_t volume_id)
{
    struct volume_note *v = id_table_get(&k->volumes, volume_id, sizeof *v);

    k->short_of_memory |= v == NULL;
    return v;
}

static void drop_if_blank(struct controller *k, const struct volume_note *v)
{
    if (!v->put_off && !v->changing && v->replicas == NULL)
        id_table_remove(&k->volumes, v->id);
}

void soft_state_touch(struct controller *k, uint32_t volume_id)
{
    struct touched_block *b;

    if (!k->rules)
        return;
    b = id_table_get(&k->touched, volume_id / BLOCK_IDS + 1, sizeof *b);
    if (b == NULL || (b->bits == 0 && !id_list_add(&k->blocks, b->number)))
        k->short_of_memory = true;
    else
        b->bits |= 1u << volume_id % BLOCK_IDS;
    soft_state_wake(k);
}

void soft_state_defer(struct controller *k, uint32_t volume_id)
{
    struct volume_note *v = soft_state_volume(k, volume_id);

    if (v == NULL || v->put_off)
        return;
    v->put_off = id_list_add(&k->put_off, volume_id);
    k->short_of_memory |= !v->put_off;
}

/* Newest first, so that a new volume does not wait behind the million that a new leader touches. */
uint32_t soft_state_take_touched(struct controller *k)
{
    struct touched_block *b;
    const struct volume_note *v;
    uint32_t id;

    if (k->blocks.count == 0) {
        id_list_release(&k->blocks);
        return 0;
    }
    b = id_table_find(&k->touched, k->blocks.ids[k->blocks.count - 1]);
    id = (b->number - 1) * BLOCK_IDS + (uint32_t)__builtin_ctz(b->bits);
    b->bits &= b->bits - 1;
    if (b->bits == 0)
        id_table_remove(&k->touched, k->blocks.ids[--k->blocks.count]);
    v = id_table_find(&k->volumes, id);
    if (v != NULL)
        drop_if_blank(k, v);
    return id;
}

void soft_state_resume(struct controller *k)
{
    for (uint32_t i = 0; i < k->put_off.count; i++) {
        struct volume_note *v = id_table_find(&k->volumes, k->put_off.ids[i]);

        v->put_off = false;
        soft_state_touch(k, v->id);
    }
    id_list_release(&k->put_off);
}

/* ---- replicas ---- */

struct replica_note *soft_state_first(const struct controller *k, uint32_t volume_id)
{
    const struct volume_note *v = id_table_find(&k->volumes, volume_id);

    return v != NULL ? v->replicas : NULL;
}

struct replica_note *soft_state_find(const struct session *a, uint32_t volume_id)
{
    struct replica_note *c = soft_state_first(a->controller, volume_id);

    while (c != NULL && c->session != a)
        c = c->next;
    return c;
}

static struct replica_note *new_replica(struct session *a, uint32_t volume_id)
{
    struct volume_note *v = a->controller->replica_count < REPLICA_NOTES_MAX ? soft_state_volume(a->controller, volume_id) : NULL;
    struct replica_note *c = v != NULL ? malloc(sizeof *c) : NULL;

    if (c == NULL)
        return NULL;
    *c = (struct replica_note){.next = v->replicas, .session = a, .volume_id = volume_id};
    v->replicas = c;
    LIST_INSERT_HEAD(&a->notes, c, entry);
    a->controller->replica_count++;
    return c;
}

static void release_report(struct replica_report *r)
{
    free(r->why);
    free(r->corrupt_keys);
    free(r->move_why);
}

static void note_move(struct replica_note *c, const DfsPb__MoveReport *m)
{
    const struct session *a = c->session;

    if (m->id == c->move_id)
        c->move_order = DFS_PB__ORDER_KIND__ORDER_NONE;
    if (m->to_dir_index >= DATA_NODE_UUIDS_MAX || (unsigned)m->state > DFS_PB__MOVE_STATE__MOVE_STATE_SWITCHED)
        return;
    c->report.move_state = (uint8_t)m->state;
    c->report.move_dir = (uint8_t)m->to_dir_index;
    c->report.move_unreadable = m->unreadable;
    c->report.move_from = m->from_uuid[0] != '\0' ? locations_find(a->controller->locations, m->from_uuid, a->node->url) : 0;
    c->report.move_generation = m->generation;
    c->report.move_why = m->why[0] != '\0' ? strndup(m->why, WHY_BYTES_MAX) : NULL;
}

bool soft_state_report(struct session *a, const DfsPb__ReplicaReport *r)
{
    struct replica_note *c = soft_state_find(a, r->volume_id);

    if (c == NULL && (c = new_replica(a, r->volume_id)) == NULL)
        return false;
    release_report(&c->report);
    c->dir = (uint8_t)r->dir_index;
    c->brought |= r->state == DFS_PB__REPLICA_STATE__REPLICA_BROUGHT;
    c->out_deferred &= r->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY || r->state == DFS_PB__REPLICA_STATE__REPLICA_DELETED;
    c->report = (struct replica_report){
        .generation = r->generation,
        .state = r->state,
        .needs_out = r->needs_out != 0,
        .put_needs_out = r->put_needs_out != 0,
        .disk_failed = r->disk_failed,
        .stalled = r->stalled,
        .low_space = r->low_space != 0,
        .rejected_put = r->rejected_put != 0,
        .loading = r->loading != 0,
        .lacks_writes = r->lacks_writes != 0,
        .compared = r->compared != 0,
        .listing = r->listing,
        .uses = {r->n_uses > 0 ? r->uses[0] : 0, r->n_uses > 1 ? r->uses[1] : 0},
        .corrupt = r->corrupt,
        .repaired = r->repaired,
        .source = r->source,
        .done_bytes = r->done_bytes,
        .total_bytes = r->total_bytes,
        .agreed_ns = r->agreed_ns,
        .scrubbed_s = r->scrubbed_s,
        .why = r->why[0] != '\0' ? strndup(r->why, WHY_BYTES_MAX) : NULL,
        .corrupt_keys = r->n_corrupt_keys > 0 ? calloc(REPORT_KEYS_MAX, sizeof(uint64_t)) : NULL,
    };
    if (c->report.corrupt_keys != NULL)
        memcpy(c->report.corrupt_keys, r->corrupt_keys, min_u64(r->n_corrupt_keys, REPORT_KEYS_MAX) * sizeof(uint64_t));
    if (!r->lacks_writes)
        c->loss_order = DFS_PB__ORDER_KIND__ORDER_NONE;
    if (r->move != NULL)
        note_move(c, r->move);
    soft_state_touch(a->controller, r->volume_id);
    return true;
}

void soft_state_forget(struct replica_note *c)
{
    struct controller *k = c->session->controller;
    struct volume_note *v = id_table_find(&k->volumes, c->volume_id);
    struct replica_note **at = &v->replicas;

    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
    soft_state_touch(k, c->volume_id);
    drop_if_blank(k, v);
    LIST_REMOVE(c, entry);
    k->replica_count--;
    release_report(&c->report);
    free(c);
}

/* ---- locations ---- */

struct location_note *soft_state_location(struct controller *k, uint32_t location)
{
    CHECK(location != 0 && location <= FSM_LOCATIONS_MAX);
    while (k->location_count < location)
        k->location_notes[k->location_count++] =
            (struct location_note){.promised_ms = k->since_ms + LEASE_GRACE_MS, .broken_ms = k->since_ms, .away_ms = k->since_ms};
    return &k->location_notes[location - 1];
}

/* Silence is measured up to the last tick, which discounts any time that this process was stalled. */
bool session_is_responsive(const struct session *a)
{
    return a->stream != NULL && !a->leaving && !a->silent && a->controller->ticked_ms < a->heartbeat_ms + SESSION_SUSPECT_MS;
}

static bool attends(const struct session *a)
{
    return session_is_responsive(a) && a->listed && a->location_count > 0;
}

bool controller_sees_live(const struct data_node *n)
{
    return n->session != NULL && attends(n->session) && n->session->exclusion == EXCLUSION_NONE;
}

enum exclusion session_exclusion_at(const struct session *a, uint32_t location)
{
    if (!a->is_journal_dir_exempt)
        return a->exclusion;
    for (uint32_t dir = 0; dir < min_u64(a->location_count, a->node->uuid_count); dir++)
        if (a->locations[dir] == location && a->node->uuids[dir].disk_type == DISK_TYPE_JOURNAL)
            return EXCLUSION_NONE;
    return a->exclusion;
}

void controller_prefetch(const struct data_node *n)
{
    if (n->session == NULL)
        return;
    __builtin_prefetch(n->session->locations);
    __builtin_prefetch(&n->session->stream);
}

static bool is_fenced(const struct controller *k, const struct location_note *p)
{
    const struct session *a = p->owner;

    if (p->left)
        return true;
    if (loop_now_ms(k->loop) < p->promised_ms)
        return false;
    if (a == NULL || a->stream == NULL)
        return k->ticked_ms >= p->broken_ms + LEASE_GRACE_MS;
    return a->silent || a->owes_step_down || k->ticked_ms >= a->heartbeat_ms + SESSION_LOST_MS;
}

static bool is_in_doubt(const struct controller *k, const struct location_note *p)
{
    if (p->left || k->ticked_ms >= p->away_ms + DOUBT_MAX_MS || raft_view(k->raft)->member_count == 1)
        return false;
    return k->is_cut_off || !p->is_loss_confirmed;
}

static unsigned fence_of(const struct controller *k, const struct location_note *p)
{
    if (!is_fenced(k, p))
        return 0;
    return LOCATION_FENCED | (is_in_doubt(k, p) ? LOCATION_IN_DOUBT : 0);
}

/* The bits that say whether the server is up without that directory. */
static unsigned absence_of(struct controller *k, const struct fsm_location *location)
{
    const struct data_node *n = topology_node_at(k->topology, bytes_str(location->server));

    if (n == NULL || n->session == NULL || n->session->location_count == 0 ||
        topology_uuid_owner(k->topology, NULL, bytes_str(location->uuid)) != NULL)
        return 0;
    return LOCATION_GONE | (node_health_may_lack_dir(k->loop, k->topology, n) ? LOCATION_MAY_RETURN : 0);
}

unsigned soft_state_location_state(struct controller *k, uint32_t location)
{
    const struct location_note *p = soft_state_location(k, location);
    const struct fsm_location *committed = &k->fsm->locations[location - 1];
    const struct data_node *n = p->owner != NULL ? p->owner->node : NULL;
    unsigned state = committed->use != LOCATION_IN_USE ? LOCATION_OUT_OF_USE : 0;

    if (n == NULL)
        return state | fence_of(k, p) | (is_fenced(k, p) ? LOCATION_STOPPED : 0) | absence_of(k, committed);
    state |= LOCATION_UP | (!n->named_all || n->loading || p->owner->leaving ? 0 : LOCATION_NAMED_ALL);
    if (!n->keeps_sets)
        return state | LOCATION_LEGACY | LOCATION_HEARD;
    if (p->owner->leaving && is_fenced(k, p))
        state |= LOCATION_STOPPED;
    if (attends(p->owner) && session_exclusion_at(p->owner, location) == EXCLUSION_NONE)
        return state | LOCATION_HEARD;
    return state | fence_of(k, p);
}

void soft_state_touch_shards(struct controller *k, uint32_t location)
{
    const struct location_note *p = soft_state_location(k, location);

    for (uint32_t i = 0; i < p->shard_volumes.count; i++)
        soft_state_touch(k, p->shard_volumes.ids[i]);
    if (p->owner == NULL || p->owner->locations[0] != location)
        return;
    for (const struct shard_note *n = LIST_FIRST(&p->owner->shard_notes); n != NULL; n = LIST_NEXT(n, entry))
        soft_state_touch(k, n->volume_id);
}

static bool is_live(unsigned state)
{
    return (state & LOCATION_HEARD) && (state & LOCATION_NAMED_ALL);
}

void soft_state_check_location(struct controller *k, uint32_t location)
{
    struct location_note *p = soft_state_location(k, location);
    unsigned state = soft_state_location_state(k, location);

    if (state == p->state)
        return;
    if (p->state & LOCATION_HEARD) {
        p->away_ms = loop_now_ms(k->loop);
        p->is_loss_confirmed = false;
    }
    if ((state ^ p->state) & LOCATION_STOPPED)
        updates_add_location(k, location);
    if (is_live(state) && !is_live(p->state) && k->on_live != NULL)
        k->on_live(k->on_live_arg);
    p->state = (uint16_t)state;
    for (uint32_t i = 0; i < p->volumes.count; i++)
        soft_state_touch(k, p->volumes.ids[i]);
    soft_state_touch_shards(k, location);
    if (p->owner == NULL || p->owner->locations[0] != location)
        return;
    for (uint32_t i = 0; i < p->owner->node->volume_count; i++)
        soft_state_touch(k, p->owner->node->volumes[i]->id);
    for (const struct replica_note *c = LIST_FIRST(&p->owner->notes); c != NULL; c = LIST_NEXT(c, entry))
        soft_state_touch(k, c->volume_id);
}

void soft_state_check_server(struct session *a)
{
    for (uint32_t i = 0; a->controller->rules && i < a->location_count; i++)
        soft_state_check_location(a->controller, a->locations[i]);
}

void soft_state_index(struct controller *k, const struct set_record *before, const struct set_record *after)
{
    for (uint32_t i = 0; i < before->count; i++)
        if (set_record_role(after, before->members[i].location) == ROLE_OUTSIDE)
            id_list_remove(&soft_state_location(k, before->members[i].location)->volumes, after->volume_id);
    for (uint32_t i = 0; i < after->count; i++)
        if (set_record_role(before, after->members[i].location) == ROLE_OUTSIDE)
            k->short_of_memory |= !id_list_add(&soft_state_location(k, after->members[i].location)->volumes, after->volume_id);
}

void soft_state_index_shards(struct controller *k, const struct shard_record *before, const struct shard_record *after)
{
    for (const struct shard_holder *h = before->holders; h < before->holders + before->count; h++)
        if (shard_record_role(after, h->shard, h->location) == HOLDER_OUTSIDE)
            id_list_remove(&soft_state_location(k, h->location)->shard_volumes, after->volume_id);
    for (const struct shard_holder *h = after->holders; h < after->holders + after->count; h++)
        if (shard_record_role(before, h->shard, h->location) == HOLDER_OUTSIDE)
            k->short_of_memory |= !id_list_add(&soft_state_location(k, h->location)->shard_volumes, after->volume_id);
}

void soft_state_clear(struct controller *k)
{
    CHECK(k->replica_count == 0);
    while (k->location_count > 0) {
        struct location_note *p = &k->location_notes[--k->location_count];

        id_list_release(&p->volumes);
        id_list_release(&p->shard_volumes);
        id_table_release(&p->histories);
    }
    id_table_release(&k->volumes);
    id_table_release(&k->touched);
    id_list_release(&k->blocks);
    id_list_release(&k->put_off);
    k->short_of_memory = false;
}

/* ---- invariants ---- */

static void verify_volumes(const struct controller *k)
{
    uint64_t replicas = 0, deferred = 0;

    for (const struct volume_note *v = id_table_next(&k->volumes, 0); v != NULL; v = id_table_next(&k->volumes, v->id)) {
        deferred += v->put_off;
        for (const struct replica_note *c = v->replicas; c != NULL; c = c->next, replicas++)
            CHECK(c->volume_id == v->id && c->session->stream != NULL && soft_state_find(c->session, v->id) == c);
    }
    CHECK(replicas == k->replica_count && deferred == k->put_off.count);
}

/* A location that lacks one of its volumes would not touch it when its server is lost. */
static void verify_index(const struct controller *k)
{
    uint64_t members = 0, holders = 0;
    struct set_record set;

    for (uint32_t location = 1; location <= k->location_count; location++) {
        const struct location_note *p = &k->location_notes[location - 1];
        bool is_bound = p->owner == NULL;

        for (uint32_t i = 0; !is_bound && i < p->owner->location_count; i++)
            is_bound = p->owner->locations[i] == location;
        CHECK(is_bound);
        for (uint32_t i = 0; i < p->volumes.count; i++)
            CHECK(fsm_sets_find(&k->fsm->sets, p->volumes.ids[i], &set) && set_record_role(&set, location) != ROLE_OUTSIDE);
        members += p->volumes.count;
        holders += p->shard_volumes.count;
    }
    for (set.volume_id = 0; fsm_sets_next(&k->fsm->sets, set.volume_id, &set);)
        members -= set.count;
    for (uint32_t id = 0; (id = fsm_shards_next_volume(&k->fsm->shards, id)) != 0;)
        for (struct shard_record r = {0}; fsm_shards_next(&k->fsm->shards, id, r.id, &r);)
            holders -= r.count;
    CHECK(members == 0 && holders == 0);
}

void soft_state_verify(const struct controller *k)
{
    verify_volumes(k);
    if (!k->rules || k->short_of_memory)
        return;
    CHECK(k->touched.count == k->blocks.count);
    verify_index(k);
}
