/* Builds the view of one shard set from its committed record and the servers' reports, and answers the other queries of
 * shard_sets.h. */
#include "master/sets/shard_notes.h"

#define SHARD(name) DFS_PB__SHARD_STATE__SHARD_STATE_##name
#define TASK(name)  DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_##name

static struct holder_view *add_holder(struct controller *controller, struct shard_set_view *v, uint32_t shard, uint32_t location,
                                      enum holder_role role)
{
    const struct location_note *p = soft_state_location(controller, location);
    const struct session *session = p->owner;
    unsigned state = soft_state_location_state(controller, location);
    struct holder_view *h = &v->holders[v->count++];

    *h = (struct holder_view){
        .location = location,
        .shard = shard,
        .role = role,
        .url = controller->fsm->locations[location - 1].server,
        .node = session != NULL ? session->node : NULL,
        .heard = (state & LOCATION_HEARD) && session != NULL && session->shards_listed,
        .dir_gone = state & LOCATION_GONE,
        .draining = state & LOCATION_OUT_OF_USE,
        .disk_draining = fsm_location_disk_drains(&controller->fsm->locations[location - 1]),
    };
    while (session != NULL && h->dir + 1 < session->location_count && session->locations[h->dir] != location)
        h->dir++;
    if (!h->heard)
        h->away_ms = (p->state & LOCATION_HEARD) && !(state & LOCATION_HEARD) ? loop_now_ms(controller->loop) : p->away_ms;
    return h;
}

static struct holder_view *find_holder(struct shard_set_view *v, uint32_t shard, uint32_t location)
{
    for (struct holder_view *h = v->holders; h < v->holders + v->count; h++)
        if (h->shard == shard && h->location == location)
            return h;
    return NULL;
}

/* The record learns what it lacks from the first file that has a manifest. */
static bool fits(struct shard_record *r, const struct shard_note *n)
{
    if (n->file.state == SHARD(UNUSABLE))
        return false;
    if (r->data_shards == 0) {
        r->data_shards = n->file.data_shards;
        r->parity_shards = n->file.parity_shards;
    }
    if (r->data_shards != n->file.data_shards || r->parity_shards != n->file.parity_shards)
        return false;
    if (r->shard_bytes == 0)
        r->shard_bytes = n->file.bytes;
    return r->shard_bytes == n->file.bytes;
}

static void add_file(struct controller *controller, struct shard_set_view *v, const struct shard_note *n, uint32_t location)
{
    struct holder_view *h = find_holder(v, n->shard, location);

    if (h == NULL && v->count < VIEW_HOLDERS_MAX)
        h = add_holder(controller, v, n->shard, location, HOLDER_OUTSIDE);
    if (h == NULL || !h->heard)
        return;
    if (n->file.offline) {
        h->heard = false;
        h->away_ms = n->noted_ms;
        return;
    }
    h->state = fits(&v->record, n) ? n->file.state : SHARD(UNUSABLE);
    h->corrupt_blocks = n->file.corrupt_blocks;
    h->keeps_file = h->role == HOLDER_ADMITTED && n->file.kept_generation == v->record.generation;
    v->found |= (uint32_t)holder_view_is_usable(h) << h->shard;
    v->usable |= (uint32_t)(h->role == HOLDER_ADMITTED && holder_view_is_usable(h)) << h->shard;
    v->intact |= (uint32_t)(h->role == HOLDER_ADMITTED && h->state == SHARD(INTACT)) << h->shard;
}

static void add_task(struct controller *controller, struct shard_set_view *v, const struct shard_note *n, uint32_t location)
{
    uint32_t worker = n->task.kind == TASK(ENCODE) ? v->record.encoder : n->task.kind == TASK(VERIFY) ? v->record.verifier : 0;
    struct holder_view *h = n->task.kind == TASK(REBUILD) ? find_holder(v, n->shard, location) : NULL;

    if (worker != 0 && soft_state_location(controller, worker)->owner == n->session)
        v->task = &n->task;
    if (h != NULL && h->role == HOLDER_INCOMING)
        h->rebuild = &n->task;
}

bool shard_set_view_get(struct controller *controller, uint32_t volume_id, uint64_t id, struct shard_set_view *out)
{
    const struct volume_note *note = id_table_find(&controller->volumes, volume_id);
    bool found = fsm_shards_find(&controller->fsm->shards, volume_id, id, &out->record);
    struct set_record set;

    fsm_sets_find(&controller->fsm->sets, volume_id, &set);
    out->state = set.flags & SET_IS_DELETED ? SHARD_SET_UNLISTED : set_coding_state(&set.coding, id);
    out->changing = note != NULL && note->changing;
    out->found = out->usable = out->intact = out->count = 0;
    out->task = NULL;
    for (const struct shard_holder *h = out->record.holders; h < out->record.holders + out->record.count; h++)
        add_holder(controller, out, h->shard, h->location, h->role);
    for (const struct shard_note *n = shard_notes_first(controller, volume_id); n != NULL; n = n->next)
        if (n->id == id && shard_note_location(n) != 0)
            (n->is_task ? add_task : add_file)(controller, out, n, shard_note_location(n));
    return found && !(out->record.flags & SHARD_SET_IS_DELETED);
}

const struct holder_view *shard_set_view_holder(const struct shard_set_view *v, uint32_t shard, enum holder_role role)
{
    FOREACH_HOLDER (h, v)
        if (h->shard == shard && h->role == role)
            return h;
    return NULL;
}

const struct shard_task_report *shard_sets_conversion(struct controller *controller, uint32_t volume_id,
                                                      const struct replica_view *replica)
{
    for (const struct shard_note *n = shard_notes_first(controller, volume_id); n != NULL; n = n->next)
        if (n->is_task && n->task.kind == TASK(CONVERT) && n->session->node == replica->node)
            return &n->task;
    return NULL;
}

const char *shard_sets_failure(struct controller *controller, uint32_t volume_id)
{
    const struct shard_volume *v = id_table_find(&controller->shard_volumes, volume_id);

    return v != NULL ? v->failure : NULL;
}

struct shard_usage shard_sets_usage(struct controller *controller, uint32_t location)
{
    const struct session *session = location != 0 ? soft_state_location(controller, location)->owner : NULL;

    for (uint32_t dir = 0; session != NULL && dir < session->location_count; dir++)
        if (session->locations[dir] == location)
            return session->shard_usage[dir];
    return (struct shard_usage){0};
}

const uint32_t *shard_sets_volumes_at(struct controller *controller, uint32_t location, uint32_t *count)
{
    const struct id_list *volumes = &soft_state_location(controller, location)->shard_volumes;

    *count = volumes->count;
    return volumes->ids;
}

void shard_sets_each_unknown(struct controller *controller, void (*fn)(void *arg, const struct unknown_shard *u), void *arg)
{
    for (const uint32_t *id = id_table_next(&controller->unknown_shards, 0); id != NULL;
         id = id_table_next(&controller->unknown_shards, *id))
        for (const struct shard_note *n = shard_notes_first(controller, *id); n != NULL; n = n->next)
            if (shard_note_is_unknown(controller, n))
                fn(arg, &(struct unknown_shard){n->id, n->file.bytes, *id != SHARD_NO_VOLUME ? *id : 0, n->shard,
                                                shard_note_location(n)});
}
