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

void soft_state_wake(struct controller *controller)
{
    if (!loop_timer_pending(&controller->work))
        loop_timer_set(&controller->work, 0);
}

struct volume_note *soft_state_volume(struct controller *controller, uint32_t volume_id)
{
    struct volume_note *v = id_table_get(&controller->volumes, volume_id, sizeof *v);

    controller->short_of_memory |= v == NULL;
    return v;
}

static void drop_if_blank(struct controller *controller, const struct volume_note *v)
{
    if (!v->put_off && !v->changing && v->replicas == NULL)
        id_table_remove(&controller->volumes, v->id);
}

void soft_state_touch(struct controller *controller, uint32_t volume_id)
{
    struct touched_block *b;

    if (!controller->rules)
        return;
    b = id_table_get(&controller->touched, volume_id / BLOCK_IDS + 1, sizeof *b);
    if (b == NULL || (b->bits == 0 && !id_list_add(&controller->blocks, b->number)))
        controller->short_of_memory = true;
    else
        b->bits |= 1u << volume_id % BLOCK_IDS;
    soft_state_wake(controller);
}

void soft_state_defer(struct controller *controller, uint32_t volume_id)
{
    struct volume_note *v = soft_state_volume(controller, volume_id);

    if (v == NULL || v->put_off)
        return;
    v->put_off = id_list_add(&controller->put_off, volume_id);
    controller->short_of_memory |= !v->put_off;
}

/* Newest first, so that a new volume does not wait behind the million that a new leader touches. */
uint32_t soft_state_take_touched(struct controller *controller)
{
    struct touched_block *b;
    const struct volume_note *v;
    uint32_t id;

    if (controller->blocks.count == 0) {
        id_list_release(&controller->blocks);
        return 0;
    }
    b = id_table_find(&controller->touched, controller->blocks.ids[controller->blocks.count - 1]);
    id = (b->number - 1) * BLOCK_IDS + (uint32_t)__builtin_ctz(b->bits);
    b->bits &= b->bits - 1;
    if (b->bits == 0)
        id_table_remove(&controller->touched, controller->blocks.ids[--controller->blocks.count]);
    v = id_table_find(&controller->volumes, id);
    if (v != NULL)
        drop_if_blank(controller, v);
    return id;
}

void soft_state_resume(struct controller *controller)
{
    for (uint32_t i = 0; i < controller->put_off.count; i++) {
        struct volume_note *v = id_table_find(&controller->volumes, controller->put_off.ids[i]);

        v->put_off = false;
        soft_state_touch(controller, v->id);
    }
    id_list_release(&controller->put_off);
}

/* ---- replicas ---- */

struct replica_note *soft_state_first(const struct controller *controller, uint32_t volume_id)
{
    const struct volume_note *v = id_table_find(&controller->volumes, volume_id);

    return v != NULL ? v->replicas : NULL;
}

struct replica_note *soft_state_find(const struct session *session, uint32_t volume_id)
{
    struct replica_note *note = soft_state_first(session->controller, volume_id);

    while (note != NULL && note->session != session)
        note = note->next;
    return note;
}

static struct replica_note *new_replica(struct session *session, uint32_t volume_id)
{
    struct volume_note *v =
        session->controller->replica_count < REPLICA_NOTES_MAX ? soft_state_volume(session->controller, volume_id) : NULL;
    struct replica_note *note = v != NULL ? malloc(sizeof *note) : NULL;

    if (note == NULL)
        return NULL;
    *note = (struct replica_note){.next = v->replicas, .session = session, .volume_id = volume_id};
    v->replicas = note;
    LIST_INSERT_HEAD(&session->notes, note, entry);
    session->controller->replica_count++;
    return note;
}

static void release_report(struct replica_report *r)
{
    free(r->why);
    free(r->corrupt_keys);
    free(r->move_why);
}

static void note_move(struct replica_note *note, const DfsPb__MoveReport *m)
{
    const struct session *session = note->session;

    if (m->id == note->move_id)
        note->move_order = DFS_PB__ORDER_KIND__ORDER_NONE;
    if (m->to_dir_index >= DATA_NODE_UUIDS_MAX || (unsigned)m->state > DFS_PB__MOVE_STATE__MOVE_STATE_SWITCHED)
        return;
    note->report.move_state = (uint8_t)m->state;
    note->report.move_dir = (uint8_t)m->to_dir_index;
    note->report.move_unreadable = m->unreadable;
    note->report.move_from =
        m->from_uuid[0] != '\0' ? locations_find(session->controller->locations, m->from_uuid, session->node->url) : 0;
    note->report.move_generation = m->generation;
    note->report.move_why = m->why[0] != '\0' ? strndup(m->why, WHY_BYTES_MAX) : NULL;
}

bool soft_state_report(struct session *session, const DfsPb__ReplicaReport *r)
{
    struct replica_note *note = soft_state_find(session, r->volume_id);

    if (note == NULL && (note = new_replica(session, r->volume_id)) == NULL)
        return false;
    release_report(&note->report);
    note->dir = (uint8_t)r->dir_index;
    note->brought |= r->state == DFS_PB__REPLICA_STATE__REPLICA_BROUGHT;
    note->out_deferred &= r->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY || r->state == DFS_PB__REPLICA_STATE__REPLICA_DELETED;
    note->report = (struct replica_report){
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
    if (note->report.corrupt_keys != NULL)
        memcpy(note->report.corrupt_keys, r->corrupt_keys, min_u64(r->n_corrupt_keys, REPORT_KEYS_MAX) * sizeof(uint64_t));
    if (!r->lacks_writes)
        note->loss_order = DFS_PB__ORDER_KIND__ORDER_NONE;
    if (r->move != NULL)
        note_move(note, r->move);
    soft_state_touch(session->controller, r->volume_id);
    return true;
}

void soft_state_forget(struct replica_note *note)
{
    struct controller *controller = note->session->controller;
    struct volume_note *v = id_table_find(&controller->volumes, note->volume_id);
    struct replica_note **at = &v->replicas;

    while (*at != note)
        at = &(*at)->next;
    *at = note->next;
    soft_state_touch(controller, note->volume_id);
    drop_if_blank(controller, v);
    LIST_REMOVE(note, entry);
    controller->replica_count--;
    release_report(&note->report);
    free(note);
}

/* ---- locations ---- */

struct location_note *soft_state_location(struct controller *controller, uint32_t location)
{
    CHECK(location != 0 && location <= FSM_LOCATIONS_MAX);
    while (controller->location_count < location)
        controller->location_notes[controller->location_count++] =
            (struct location_note){.promised_ms = controller->since_ms + LEASE_GRACE_MS,
                                   .broken_ms = controller->since_ms,
                                   .away_ms = controller->since_ms};
    return &controller->location_notes[location - 1];
}

/* Silence is measured up to the last tick, which discounts any time that this process was stalled. */
bool session_is_responsive(const struct session *session)
{
    return session->stream != NULL && !session->leaving && !session->silent &&
           session->controller->ticked_ms < session->heartbeat_ms + SESSION_SUSPECT_MS;
}

static bool attends(const struct session *session)
{
    return session_is_responsive(session) && session->listed && session->location_count > 0;
}

bool controller_sees_live(const struct data_node *n)
{
    return n->session != NULL && attends(n->session) && n->session->exclusion == EXCLUSION_NONE;
}

enum exclusion session_exclusion_at(const struct session *session, uint32_t location)
{
    if (!session->is_journal_dir_exempt)
        return session->exclusion;
    for (uint32_t dir = 0; dir < min_u64(session->location_count, session->node->uuid_count); dir++)
        if (session->locations[dir] == location && session->node->uuids[dir].disk_type == DISK_TYPE_JOURNAL)
            return EXCLUSION_NONE;
    return session->exclusion;
}

void controller_prefetch(const struct data_node *n)
{
    if (n->session == NULL)
        return;
    __builtin_prefetch(n->session->locations);
    __builtin_prefetch(&n->session->stream);
}

static bool is_fenced(const struct controller *controller, const struct location_note *p)
{
    const struct session *session = p->owner;

    if (p->left)
        return true;
    if (loop_now_ms(controller->loop) < p->promised_ms)
        return false;
    if (session == NULL || session->stream == NULL)
        return controller->ticked_ms >= p->broken_ms + LEASE_GRACE_MS;
    return session->silent || session->owes_step_down || controller->ticked_ms >= session->heartbeat_ms + SESSION_LOST_MS;
}

static bool is_in_doubt(const struct controller *controller, const struct location_note *p)
{
    if (p->left || controller->ticked_ms >= p->away_ms + DOUBT_MAX_MS || raft_view(controller->raft)->member_count == 1)
        return false;
    return controller->is_cut_off || !p->is_loss_confirmed || raft_view(controller->raft)->is_accused;
}

static unsigned fence_of(const struct controller *controller, const struct location_note *p)
{
    unsigned kept = raft_view(controller->raft)->is_accused && is_in_doubt(controller, p) ? LOCATION_IS_KEPT : 0;

    if (!is_fenced(controller, p))
        return kept;
    return kept | LOCATION_FENCED | (is_in_doubt(controller, p) ? LOCATION_IN_DOUBT : 0);
}

/* The bits that say whether the server is up without that directory. */
static unsigned absence_of(struct controller *controller, const struct fsm_location *location)
{
    const struct data_node *n = topology_node_at(controller->topology, bytes_str(location->server));

    if (n == NULL || n->session == NULL || n->session->location_count == 0 ||
        topology_uuid_owner(controller->topology, NULL, bytes_str(location->uuid)) != NULL)
        return 0;
    return LOCATION_GONE | (node_health_may_lack_dir(controller->loop, controller->topology, n) ? LOCATION_MAY_RETURN : 0);
}

unsigned soft_state_location_state(struct controller *controller, uint32_t location)
{
    const struct location_note *p = soft_state_location(controller, location);
    const struct fsm_location *committed = &controller->fsm->locations[location - 1];
    const struct data_node *n = p->owner != NULL ? p->owner->node : NULL;
    unsigned state = committed->use != LOCATION_IN_USE ? LOCATION_OUT_OF_USE : 0;

    if (n == NULL)
        return state | fence_of(controller, p) | (is_fenced(controller, p) ? LOCATION_STOPPED : 0) |
               absence_of(controller, committed);
    state |= LOCATION_UP | (!n->named_all || n->loading || p->owner->leaving ? 0 : LOCATION_NAMED_ALL);
    if (!n->keeps_sets)
        return state | LOCATION_LEGACY | LOCATION_HEARD;
    if (p->owner->leaving && is_fenced(controller, p))
        state |= LOCATION_STOPPED;
    if (attends(p->owner) && session_exclusion_at(p->owner, location) == EXCLUSION_NONE)
        return state | LOCATION_HEARD;
    return state | fence_of(controller, p);
}

void soft_state_touch_shards(struct controller *controller, uint32_t location)
{
    const struct location_note *p = soft_state_location(controller, location);

    for (uint32_t i = 0; i < p->shard_volumes.count; i++)
        soft_state_touch(controller, p->shard_volumes.ids[i]);
    if (p->owner == NULL || p->owner->locations[0] != location)
        return;
    for (const struct shard_note *n = LIST_FIRST(&p->owner->shard_notes); n != NULL; n = LIST_NEXT(n, entry))
        soft_state_touch(controller, n->volume_id);
}

static bool is_live(unsigned state)
{
    return (state & LOCATION_HEARD) && (state & LOCATION_NAMED_ALL);
}

void soft_state_check_location(struct controller *controller, uint32_t location)
{
    struct location_note *p = soft_state_location(controller, location);
    unsigned state = soft_state_location_state(controller, location);

    if (state == p->state)
        return;
    if (p->state & LOCATION_HEARD) {
        p->away_ms = loop_now_ms(controller->loop);
        p->is_loss_confirmed = false;
    }
    if ((state ^ p->state) & LOCATION_STOPPED)
        updates_add_location(controller, location);
    if (is_live(state) && !is_live(p->state) && controller->on_live != NULL)
        controller->on_live(controller->on_live_arg);
    p->state = (uint16_t)state;
    for (uint32_t i = 0; i < p->volumes.count; i++)
        soft_state_touch(controller, p->volumes.ids[i]);
    soft_state_touch_shards(controller, location);
    if (p->owner == NULL || p->owner->locations[0] != location)
        return;
    for (uint32_t i = 0; i < p->owner->node->volume_count; i++)
        soft_state_touch(controller, p->owner->node->volumes[i]->id);
    for (const struct replica_note *note = LIST_FIRST(&p->owner->notes); note != NULL; note = LIST_NEXT(note, entry))
        soft_state_touch(controller, note->volume_id);
}

void soft_state_check_server(struct session *session)
{
    for (uint32_t i = 0; session->controller->rules && i < session->location_count; i++)
        soft_state_check_location(session->controller, session->locations[i]);
}

void soft_state_index(struct controller *controller, const struct set_record *before, const struct set_record *after)
{
    for (uint32_t i = 0; i < before->count; i++)
        if (set_record_role(after, before->members[i].location) == ROLE_OUTSIDE)
            id_list_remove(&soft_state_location(controller, before->members[i].location)->volumes, after->volume_id);
    for (uint32_t i = 0; i < after->count; i++)
        if (set_record_role(before, after->members[i].location) == ROLE_OUTSIDE)
            controller->short_of_memory |=
                !id_list_add(&soft_state_location(controller, after->members[i].location)->volumes, after->volume_id);
}

void soft_state_index_shards(struct controller *controller, const struct shard_record *before, const struct shard_record *after)
{
    for (const struct shard_holder *h = before->holders; h < before->holders + before->count; h++)
        if (shard_record_role(after, h->shard, h->location) == HOLDER_OUTSIDE)
            id_list_remove(&soft_state_location(controller, h->location)->shard_volumes, after->volume_id);
    for (const struct shard_holder *h = after->holders; h < after->holders + after->count; h++)
        if (shard_record_role(before, h->shard, h->location) == HOLDER_OUTSIDE)
            controller->short_of_memory |=
                !id_list_add(&soft_state_location(controller, h->location)->shard_volumes, after->volume_id);
}

void soft_state_clear(struct controller *controller)
{
    CHECK(controller->replica_count == 0);
    while (controller->location_count > 0) {
        struct location_note *p = &controller->location_notes[--controller->location_count];

        id_list_release(&p->volumes);
        id_list_release(&p->shard_volumes);
        id_table_release(&p->histories);
    }
    id_table_release(&controller->volumes);
    id_table_release(&controller->touched);
    id_list_release(&controller->blocks);
    id_list_release(&controller->put_off);
    controller->short_of_memory = false;
}

/* ---- invariants ---- */

static void verify_volumes(const struct controller *controller)
{
    uint64_t replicas = 0, deferred = 0;

    for (const struct volume_note *v = id_table_next(&controller->volumes, 0); v != NULL;
         v = id_table_next(&controller->volumes, v->id)) {
        deferred += v->put_off;
        for (const struct replica_note *note = v->replicas; note != NULL; note = note->next, replicas++)
            CHECK(note->volume_id == v->id && note->session->stream != NULL && soft_state_find(note->session, v->id) == note);
    }
    CHECK(replicas == controller->replica_count && deferred == controller->put_off.count);
}

/* A location that lacks one of its volumes would not touch it when its server is lost. */
static void verify_index(const struct controller *controller)
{
    uint64_t members = 0, holders = 0;
    struct set_record set;

    for (uint32_t location = 1; location <= controller->location_count; location++) {
        const struct location_note *p = &controller->location_notes[location - 1];
        bool is_bound = p->owner == NULL;

        for (uint32_t i = 0; !is_bound && i < p->owner->location_count; i++)
            is_bound = p->owner->locations[i] == location;
        CHECK(is_bound);
        for (uint32_t i = 0; i < p->volumes.count; i++)
            CHECK(fsm_sets_find(&controller->fsm->sets, p->volumes.ids[i], &set) &&
                  set_record_role(&set, location) != ROLE_OUTSIDE);
        members += p->volumes.count;
        holders += p->shard_volumes.count;
    }
    for (set.volume_id = 0; fsm_sets_next(&controller->fsm->sets, set.volume_id, &set);)
        members -= set.count;
    for (uint32_t id = 0; (id = fsm_shards_next_volume(&controller->fsm->shards, id)) != 0;)
        for (struct shard_record r = {0}; fsm_shards_next(&controller->fsm->shards, id, r.id, &r);)
            holders -= r.count;
    CHECK(members == 0 && holders == 0);
}

void soft_state_verify(const struct controller *controller)
{
    verify_volumes(controller);
    if (!controller->rules || controller->short_of_memory)
        return;
    CHECK(controller->touched.count == controller->blocks.count);
    verify_index(controller);
}
