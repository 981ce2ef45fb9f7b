/* Reviews each shard set that a volume lists, has a record of, or uses, and carries out the decisions. */
#include "master/sets/shard_review.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "master/sets/changes.h"
#include "master/sets/shard_notes.h"
#include "master/sets/shard_rules.h"
#include "master/sets/updates.h"
#include "needle/check.h"
#include "net/sys/backoff.h"
#include "net/sys/log.h"

#define RESTORE_AGAIN ((struct backoff){.first_ms = 2000, .limit_ms = 512000})

static void consider(uint64_t id, uint64_t after, uint64_t *least)
{
    if (id > after && (*least == 0 || id < *least))
        *least = id;
}

/* The volume's shard set with the next higher id, or 0. */
static uint64_t next_id(struct controller *controller, const struct set_view *s, uint64_t after)
{
    struct shard_record r;
    uint64_t least = fsm_shards_next(&controller->fsm->shards, s->set.volume_id, after, &r) ? r.id : 0;

    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX; i++)
        consider(s->set.coding.ids[i], after, &least);
    FOREACH_REPLICA (replica, s)
        for (uint32_t i = 0; i < ARRAY_LEN(replica->report->uses); i++)
            consider(replica->report->uses[i], after, &least);
    return least;
}

static bool is_sound(struct controller *controller, const struct set_view *s, uint64_t id)
{
    struct shard_set_view v;

    shard_set_view_get(controller, s->set.volume_id, id, &v);
    return v.state != SHARD_SET_UNLISTED && shard_set_view_is_decodable(&v);
}

static bool has_sound_member(struct controller *controller, const struct set_view *s)
{
    FOREACH_REPLICA (replica, s) {
        bool sound = replica_view_is_healthy(s, replica);

        for (uint32_t i = 0; sound && i < ARRAY_LEN(replica->report->uses); i++)
            sound = replica->report->uses[i] == 0 || is_sound(controller, s, replica->report->uses[i]);
        if (sound)
            return true;
    }
    return false;
}

static void order_removals(struct controller *controller, const struct shard_case *c)
{
    const struct shard_record *r = &c->shards->record;

    FOREACH_HOLDER (h, c->shards) {
        if (!shard_rules_remove(c, h))
            continue;
        for (struct shard_note *n = shard_notes_first(controller, r->volume_id); n != NULL; n = n->next) {
            if (n->is_task || n->id != r->id || n->shard != h->shard || shard_note_location(n) != h->location ||
                n->file.removal_generation == r->generation)
                continue;
            CHECK(shard_record_role(r, n->shard, h->location) == HOLDER_RELEASED);
            CHECK(r->flags & SHARD_SET_IS_DELETED ? c->shards->state == SHARD_SET_UNLISTED : c->shards->intact >> n->shard & 1);
            n->file.removal_generation = r->generation;
            updates_add_removal(n->session, r, n->shard, n->dir);
        }
    }
}

static void log_state(const struct shard_case *c, const struct shard_decision *d)
{
    static const char *const texts[] = {
        [SHARD_SET_UNLISTED] = "is retired", [SHARD_SET_NEXT] = "is being encoded",    [SHARD_SET_CURRENT] = "is current",
        [SHARD_SET_OLD] = "is in use again", [SHARD_SET_CLOSED] = "is no longer used",
    };

    if (d->failure[0] != '\0')
        log_warning("volume %u: shard set %016" PRIx64 " is dropped, because %s", d->record.volume_id, d->record.id, d->failure);
    else if (c->shards->state == SHARD_SET_UNLISTED && !c->begun)
        log_warning("volume %u: shard set %016" PRIx64 " is listed again, because a replica uses it", d->record.volume_id,
                    d->record.id);
    else
        log_info("volume %u: shard set %016" PRIx64 " %s", d->record.volume_id, d->record.id,
                 texts[set_coding_state(&d->coding, d->record.id)]);
}

static bool recode(struct controller *controller, const struct shard_case *c, const struct shard_decision *d,
                   struct shard_volume *note)
{
    struct decision decision;

    if (rules_recode(c->volume, &d->coding, &decision) != 0 || !decision.changes ||
        changes_add(controller, c->volume, &decision) != 0)
        return false;
    log_state(c, d);
    if (c->begun) /* it is listed only once, or one that must be dropped at once would return for ever */
        note->begun = 0;
    if (d->failure[0] != '\0') {
        free(note->failure);
        note->failure = strdup(d->failure);
    }
    return true;
}

/* Returns whether a change is queued. */
static bool act(struct controller *controller, const struct shard_case *c, struct shard_volume *note, struct decision *orders)
{
    const struct set_view *s = c->volume;
    struct shard_decision d;

    shard_rules_judge(c, &d);
    if ((d.recodes && recode(controller, c, &d, note)) || (d.changes && changes_add_shard_set(controller, &d.record) == 0))
        return true;
    if (d.again || d.recodes || d.changes)
        soft_state_defer(controller, s->set.volume_id);
    if (c->begun && !d.recodes) /* it cannot be listed */
        note->begun = 0;
    FOREACH_REPLICA (r, s)
        if (d.replaces_users && r->role <= ROLE_BACKFILLING && replica_report_uses(r->report, d.record.id))
            orders->orders[r - s->replicas] = DFS_PB__ORDER_KIND__ORDER_GIVE_UP;
    order_removals(controller, c);
    return false;
}

static void index_unknown(struct controller *controller, uint32_t volume_id)
{
    const struct shard_note *n = shard_notes_first(controller, volume_id);

    while (n != NULL && !shard_note_is_unknown(controller, n))
        n = n->next;
    if (n != NULL)
        controller->short_of_memory |= id_table_get(&controller->unknown_shards, volume_id, sizeof volume_id) == NULL;
    else if (id_table_find(&controller->unknown_shards, volume_id) != NULL)
        id_table_remove(&controller->unknown_shards, volume_id);
}

/* The order is repeated for holders that were offline, at growing intervals, because the shards may be permanently lost. */
static void plan_restores(struct controller *controller, struct shard_volume *note, bool needed, bool ordered)
{
    if (!needed) {
        note->restore_ms = note->restores = 0;
        return;
    }
    if (ordered)
        note->restore_ms = loop_now_ms(controller->loop) + backoff_ms(RESTORE_AGAIN, ++note->restores);
    soft_state_defer(controller, note->id);
}

bool shard_review(struct controller *controller, const struct set_view *s, struct decision *orders)
{
    uint64_t id = next_id(controller, s, 0), current = set_coding_find(&s->set.coding, SHARD_SET_CURRENT);
    struct shard_set_view v;
    struct shard_volume *note;

    index_unknown(controller, s->set.volume_id);
    if (id == 0)
        shard_notes_drop_if_blank(controller, s->set.volume_id);
    if (id == 0 || (note = shard_notes_volume(controller, s->set.volume_id)) == NULL)
        return false;
    FOREACH_REPLICA (r, s) /* the log is outdated, and learns the server's set first */
        if (rules_is_ahead(s, r->report->generation) && !replica_report_says_gone(r->report))
            return false;
    struct shard_case c = {.volume = s,
                           .shards = &v,
                           .now_ms = loop_now_ms(controller->loop),
                           .changed_ms = note->changed_ms,
                           .current_decodable = current != 0 && is_sound(controller, s, current)};
    bool restores = false, is_due = c.now_ms >= note->restore_ms;

    for (; id != 0; id = next_id(controller, s, id)) {
        shard_set_view_get(controller, s->set.volume_id, id, &v);
        c.begun = id == note->begun;
        c.has_sound_member = v.state != SHARD_SET_CURRENT && has_sound_member(controller, s);
        if (act(controller, &c, note, orders))
            return true;
        if (!shard_rules_restore(&c))
            continue;
        restores = true;
        if (is_due)
            updates_add_restore(controller, s->set.volume_id, id);
    }
    plan_restores(controller, note, restores, is_due);
    return false;
}

void shard_review_on_change(void *arg, const struct shard_record *before, const struct shard_record *after)
{
    struct controller *controller = arg;
    struct shard_volume *note = controller->rules ? shard_notes_volume(controller, after->volume_id) : NULL;

    if (note == NULL)
        return;
    if (after->generation != 0) /* or each erased record would make the others wait again */
        note->changed_ms = loop_now_ms(controller->loop);
    soft_state_index_shards(controller, before, after);
    soft_state_touch(controller, after->volume_id);
    updates_add_shard_set(controller, before);
    updates_add_shard_set(controller, after);
}

void shard_review_all(struct controller *controller)
{
    static const struct shard_record none;

    for (uint32_t id = 0; (id = fsm_shards_next_volume(&controller->fsm->shards, id)) != 0;) {
        for (struct shard_record r = {0}; fsm_shards_next(&controller->fsm->shards, id, r.id, &r);)
            soft_state_index_shards(controller, &none, &r);
        soft_state_touch(controller, id);
    }
}
