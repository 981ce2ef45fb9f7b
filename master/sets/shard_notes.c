/* Keeps the servers' reports of shard files and tasks, by volume and by server. */
#include "master/sets/shard_notes.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"

#define WHY_BYTES_MAX   300u
#define SHARD_NOTES_MAX (FSM_SHARDS_BYTES_MAX / 2) /* twice the holders that the log has room for */

struct shard_volume *shard_notes_volume(struct controller *controller, uint32_t volume_id)
{
    struct shard_volume *v = id_table_get(&controller->shard_volumes, volume_id, sizeof *v);

    controller->short_of_memory |= v == NULL;
    if (v != NULL && v->changed_ms == 0)
        v->changed_ms = loop_now_ms(controller->loop);
    return v;
}

struct shard_note *shard_notes_first(const struct controller *controller, uint32_t volume_id)
{
    const struct shard_volume *v = id_table_find(&controller->shard_volumes, volume_id);

    return v != NULL ? v->notes : NULL;
}

uint32_t shard_note_location(const struct shard_note *n)
{
    return n->dir < n->session->location_count ? n->session->locations[n->dir] : 0;
}

bool shard_note_is_unknown(struct controller *controller, const struct shard_note *n)
{
    struct shard_record r;

    return !n->is_task && shard_note_location(n) != 0 && !fsm_shards_find(&controller->fsm->shards, n->volume_id, n->id, &r);
}

static bool is_same(const struct shard_note *a, const struct shard_note *b)
{
    return a->session == b->session && a->id == b->id && a->shard == b->shard && a->dir == b->dir && a->is_task == b->is_task &&
           (!a->is_task || a->task.kind == b->task.kind);
}

static void count_usage(const struct shard_note *n, int sign)
{
    struct shard_usage *usage = &n->session->shard_usage[n->dir];

    if (n->is_task)
        return;
    usage->shards += (uint32_t)sign;
    usage->bytes += (uint64_t)sign * n->file.bytes;
}

static void forget(struct shard_note *n)
{
    struct controller *controller = n->session->controller;
    struct shard_volume *v = id_table_find(&controller->shard_volumes, n->volume_id);
    struct shard_note **at = &v->notes;

    while (*at != n)
        at = &(*at)->next;
    *at = n->next;
    LIST_REMOVE(n, entry);
    controller->shard_note_count--;
    count_usage(n, -1);
    soft_state_touch(controller, n->volume_id);
    if (n->is_task)
        free(n->task.why);
    free(n);
}

/* Replaces the earlier note of the same file or task, and returns the new one; NULL if there is no room, or if it has `ended`. */
static struct shard_note *replace(const struct shard_note *model, bool ended)
{
    struct controller *controller = model->session->controller;
    struct shard_note *n = shard_notes_first(controller, model->volume_id);
    struct shard_volume *v;

    while (n != NULL && !is_same(n, model))
        n = n->next;
    if (n != NULL)
        forget(n);
    v = !ended && controller->shard_note_count < SHARD_NOTES_MAX ? shard_notes_volume(controller, model->volume_id) : NULL;
    n = v != NULL ? malloc(sizeof *n) : NULL;
    if (n == NULL)
        return NULL;
    *n = *model;
    n->noted_ms = loop_now_ms(controller->loop);
    n->next = v->notes;
    v->notes = n;
    if (!n->is_task || n->task.state == DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_DONE)
        v->changed_ms = n->noted_ms;
    LIST_INSERT_HEAD(&n->session->shard_notes, n, entry);
    controller->shard_note_count++;
    count_usage(n, 1);
    soft_state_touch(controller, n->volume_id);
    return n;
}

static bool take_file(struct session *session, const DfsPb__ShardReport *r)
{
    bool gone = r->state == DFS_PB__SHARD_STATE__SHARD_STATE_GONE;
    bool sound = r->state == DFS_PB__SHARD_STATE__SHARD_STATE_INTACT || r->state == DFS_PB__SHARD_STATE__SHARD_STATE_CORRUPT_BLOCKS;
    uint64_t shards = (uint64_t)r->data_shards + r->parity_shards;

    if (r->shard_set_id == 0 || r->shard >= FSM_SHARDS_MAX || r->dir_index >= DATA_NODE_UUIDS_MAX)
        return true;
    sound &= r->volume_id != 0 && r->data_shards >= 2 && r->parity_shards >= 1 && shards <= FSM_SHARDS_MAX && r->shard < shards;
    struct shard_note model = {
        .session = session,
        .id = r->shard_set_id,
        .volume_id = r->volume_id != 0 ? r->volume_id : SHARD_NO_VOLUME,
        .shard = (uint8_t)r->shard,
        .dir = (uint8_t)r->dir_index,
        .file = {.state = sound ? r->state : DFS_PB__SHARD_STATE__SHARD_STATE_UNUSABLE,
                 .corrupt_blocks = r->corrupt_blocks,
                 .bytes = r->shard_bytes,
                 .data_shards = sound ? (uint8_t)r->data_shards : 0,
                 .parity_shards = sound ? (uint8_t)r->parity_shards : 0,
                 .offline = r->offline != 0,
                 .kept_generation = r->kept_generation},
    };

    return replace(&model, gone) != NULL || gone;
}

static bool take_task(struct session *session, const DfsPb__ShardTaskReport *r)
{
    bool over = (unsigned)r->state >= DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_OVER;

    if (r->volume_id == 0 || r->shard >= FSM_SHARDS_MAX || r->dir_index >= DATA_NODE_UUIDS_MAX)
        return true;
    struct shard_note model = {
        .session = session,
        .id = r->shard_set_id,
        .volume_id = r->volume_id,
        .shard = (uint8_t)r->shard,
        .dir = (uint8_t)r->dir_index,
        .is_task = true,
        .task = {r->kind, r->state, r->failures, r->done_bytes, r->total_bytes, NULL},
    };
    struct shard_note *n = replace(&model, over);

    if (n != NULL && r->why[0] != '\0')
        n->task.why = strndup(r->why, WHY_BYTES_MAX);
    return n != NULL || over;
}

bool shard_notes_take(struct session *session, const DfsPb__SetHeartbeat *b)
{
    bool room = true;

    for (size_t i = 0; i < b->n_shards; i++)
        room &= take_file(session, b->shards[i]);
    for (size_t i = 0; i < b->n_shard_tasks; i++)
        room &= take_task(session, b->shard_tasks[i]);
    if (session->shards_listed != (b->shards_listed && room)) {
        session->shards_listed = !session->shards_listed;
        for (uint32_t i = 0; i < session->location_count; i++)
            soft_state_touch_shards(session->controller, session->locations[i]);
    }
    return room;
}

void shard_notes_forget(struct session *session)
{
    session->shards_listed = false;
    for (struct shard_note *n = LIST_FIRST(&session->shard_notes), *next; n != NULL; n = next) {
        next = LIST_NEXT(n, entry);
        forget(n);
    }
}

void shard_notes_drop_if_blank(struct controller *controller, uint32_t volume_id)
{
    const struct shard_volume *v = id_table_find(&controller->shard_volumes, volume_id);

    if (v != NULL && v->notes == NULL && v->failure == NULL && v->begun == 0)
        id_table_remove(&controller->shard_volumes, volume_id);
}

void shard_notes_verify(const struct controller *controller)
{
    uint64_t notes = 0, files = 0;

    for (struct shard_volume *v = id_table_next(&controller->shard_volumes, 0); v != NULL;
         v = id_table_next(&controller->shard_volumes, v->id)) {
        for (const struct shard_note *n = v->notes; n != NULL; n = n->next, notes++) {
            CHECK(n->volume_id == v->id && n->session->stream != NULL);
            files += !n->is_task;
        }
    }
    TOPOLOGY_FOREACH_NODE (n, controller->topology)
        for (uint32_t dir = 0; n->session != NULL && dir < DATA_NODE_UUIDS_MAX; dir++)
            files -= n->session->shard_usage[dir].shards;
    CHECK(notes == controller->shard_note_count && files == 0);
}

void shard_notes_clear(struct controller *controller)
{
    CHECK(controller->shard_note_count == 0);
    for (struct shard_volume *v = id_table_next(&controller->shard_volumes, 0); v != NULL;
         v = id_table_next(&controller->shard_volumes, v->id))
        free(v->failure);
    id_table_release(&controller->shard_volumes);
    id_table_release(&controller->unknown_shards);
}
