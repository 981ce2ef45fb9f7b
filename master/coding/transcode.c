/* Chooses the volumes to encode and decode, and starts that.  Invariants:
 *   a volume gets more replicas than its verification needs only when all of its replicas are small;
 *   without a code in the policy, a coded volume is neither decoded nor given fewer replicas. */
#include "master/coding/transcode.h"

#include "master/coding/shard_room.h"
#include "master/coding/space.h"
#include "master/policy/policy.h"
#include "master/vacuum/vacuum.h"
#include "needle/check.h"
#include "needle/needle.h"
#include "net/cluster/vacuum_backoff.h"

#define SAVED_SHARE_MIN 0.1
/* The garbage from which a volume is encoded again while its directories are short of space. */
#define URGENT_GARBAGE  0.03
#define LIFETIME_MIN_S  (7u * 86400)
/* An encode whose shard set is not listed by then has failed. */
#define BEGIN_MS        5000u
/* Searches for directories in one round. */
#define SEARCHES_MAX    256u

#define TASK_STATE(name) DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_##name

/* ---- what is due ---- */

/* Assigns prefer other volumes from 15/16 of the limit on, counting the files that are on their way, so few get beyond that. */
bool transcode_is_full(const struct topo_volume *v)
{
    return v->version == NEEDLE_V3 && topo_volume_size(v) >= v->layout->topology->size_limit_bytes / 10 * 9;
}

static bool expires_soon(const struct coding *c, const struct topo_volume *v, const struct collection_policy *p)
{
    struct ttl ttl = policy_shortens(c->deps.topology, p, v->layout->ttl) ? p->ttl : v->layout->ttl;
    uint64_t now_s = loop_wall_s(c->deps.loop);

    return !ttl_is_none(ttl) && min_u64(expiry_last_write_s(v), now_s) + (uint64_t)ttl_minutes(ttl) * 60 < now_s + LIFETIME_MIN_S;
}

const char *transcode_why_never(const struct coding *c, const struct topo_volume *v, const struct collection_policy *p)
{
    if (expires_soon(c, v, p))
        return "it expires within a week";
    if (space_saved_share(space_content(&v->replicas[0]), &p->code, replica_placement_copies(v->layout->placement)) <
        SAVED_SHARE_MIN)
        return "the code would save less than a tenth of its space";
    return NULL;
}

/* The modification time also advances with a delete or a new replica, so it counts only when the number of files has grown. */
static void observe_puts(struct coding *c, const struct coded_volume *v)
{
    struct coding_note *note = coding_note(c, v->id);
    uint64_t file_count = 0;

    FOREACH_REPLICA (r, &v->replicas.set_view)
        if (replica_serves(r))
            file_count = max_u64(file_count, r->replica->file_count);
    if (note == NULL)
        return;
    if (note->last_put_s == 0 || file_count > note->file_count)
        note->last_put_s = max_u64(min_u64(expiry_last_write_s(v->replicas.set_view.volume), loop_wall_s(c->deps.loop)), 1);
    note->file_count = file_count;
}

static bool has_next(const struct coded_volume *v)
{
    return v->stage == STAGE_ENCODING || v->stage == STAGE_VERIFYING;
}

static void observe_outcome(struct coding *c, const struct coded_volume *v, struct coding_note *note)
{
    if (!note->has_begun || has_next(v) || v->replicas.set_view.changing)
        return;
    if (v->current != NULL && v->current->record.id != note->replaces) {
        *note = (struct coding_note){.volume_id = v->id, .is_requested = note->is_repeated};
    } else if (shard_sets_failure(c->deps.controller, v->id) != NULL || note->retry_ms <= coding_now_ms(c)) {
        note->has_begun = false;
        note->retry_ms = planner_back_off(c->deps.repair, &note->failures);
    }
}

void transcode_observe(struct coding *c, const struct coded_volume *v)
{
    struct coding_note *note = id_table_find(&c->notes, v->id);

    if (note != NULL) {
        observe_outcome(c, v, note);
        note->is_requested &= coded_volume_wants_code(v);
        if (note->is_requested || note->has_begun)
            note->round = c->round;
    }
    if (v->stage == STAGE_REPLICATED && coded_volume_wants_code(v) && v->largest != NULL &&
        transcode_is_full(v->replicas.set_view.volume))
        observe_puts(c, v);
}

/* Under a policy with a cold disk type all shards go there, so a volume is encoded only once it is cold. */
static bool awaits_cold(const struct coded_volume *v)
{
    return policy_sets(v->policy, POLICY_COLD_DISK) && !v->replicas.is_cold;
}

static bool is_quiet(const struct coding *c, const struct coded_volume *v)
{
    uint64_t last_put_s = coding_note_of(c, v->id).last_put_s;

    if (awaits_cold(v))
        return false;
    return last_put_s != 0 && last_put_s + v->code->quiet_s <= loop_wall_s(c->deps.loop);
}

uint32_t transcode_quiet_left_s(const struct coding *c, const struct coded_volume *v)
{
    const struct topo_volume *volume = v->replicas.set_view.volume;
    uint64_t last_put_s = coding_note_of(c, v->id).last_put_s, now_s = loop_wall_s(c->deps.loop);

    if (v->stage != STAGE_REPLICATED || !coded_volume_wants_code(v) || v->largest == NULL || !transcode_is_full(volume) ||
        transcode_due(c, v) != TRANSCODE_NOTHING || transcode_why_never(c, volume, v->policy) != NULL)
        return 0;
    uint64_t age_s = last_put_s != 0 ? now_s - min_u64(last_put_s, now_s) : 0;
    uint64_t wait_s = max_u64(v->code->quiet_s, awaits_cold(v) ? v->policy->cold_after_s : 0);

    return (uint32_t)(wait_s - min_u64(wait_s, age_s));
}

double transcode_urgent_garbage(const struct coding *c, const struct coded_volume *v)
{
    if (v->stage != STAGE_CODED || v->largest == NULL || c->deps.vacuums->is_disabled ||
        c->deps.self->options.garbage_threshold >= 1)
        return 0;
    double garbage = coded_volume_garbage_share(v), unencoded = space_unencoded_share(v->largest);

    if (c->deps.self->options.garbage_threshold > VACUUM_LOWERED_THRESHOLD_MAX && garbage < c->deps.self->options.garbage_threshold)
        garbage = 0;
    garbage = garbage > unencoded ? garbage : unencoded;
    return garbage > URGENT_GARBAGE && shard_room_is_short(c, v) ? garbage : 0;
}

static enum transcode due_for_coded(const struct coding *c, const struct coded_volume *v)
{
    const struct shard_record *record = &v->current->record;
    struct volume_content content = space_content(v->largest);

    if (content.files == 0)
        return TRANSCODE_DECODE;
    if (transcode_urgent_garbage(c, v) > 0) {
        struct shard_placement p = shard_placement_for_encode(c, v);

        return shard_room_only_decode_fits(c, &p) ? TRANSCODE_DECODE : TRANSCODE_ENCODE;
    }
    if (coding_note_of(c, v->id).is_requested || record->data_shards != v->code->k || record->parity_shards != v->code->m)
        return TRANSCODE_ENCODE;
    if (coded_volume_garbage_share(v) <= c->deps.self->options.garbage_threshold || c->deps.vacuums->is_disabled ||
        expires_soon(c, v->replicas.set_view.volume, v->policy))
        return TRANSCODE_NOTHING;
    return space_saved_share(content, v->code, v->own_replicas) > 0 ? TRANSCODE_ENCODE : TRANSCODE_DECODE;
}

enum transcode transcode_due(const struct coding *c, const struct coded_volume *v)
{
    const struct topo_volume *volume = v->replicas.set_view.volume;

    if (v->code != NULL && v->code->k == 0)
        return v->current != NULL ? TRANSCODE_DECODE : TRANSCODE_NOTHING;
    if (v->code == NULL || v->largest == NULL)
        return TRANSCODE_NOTHING;
    if (v->stage == STAGE_CODED)
        return due_for_coded(c, v);
    if (v->stage == STAGE_PREPARING)
        return TRANSCODE_ENCODE;
    if (v->stage != STAGE_REPLICATED)
        return TRANSCODE_NOTHING;
    if (coding_note_of(c, v->id).is_requested ||
        (transcode_is_full(volume) && is_quiet(c, v) && transcode_why_never(c, volume, v->policy) == NULL))
        return TRANSCODE_ENCODE;
    return TRANSCODE_NOTHING;
}

/* ---- replicas ---- */

/* The value for set_coding.replicas. */
static uint32_t replicas_wanted(const struct coding *c, const struct coded_volume *v)
{
    uint32_t stored = v->replicas.set_view.set.coding.replicas;

    if (v->current == NULL) /* the mark of a second replica lasts until its shard set is current */
        return coded_volume_wants_code(v) && (v->stage == STAGE_PREPARING || has_next(v)) ? stored : 0;
    if (transcode_due(c, v) == TRANSCODE_DECODE)
        return 0;
    if (!coded_volume_has_only_stubs(v))
        return stored;
    if (coded_volume_wants_code(v))
        return space_replicas(v->code, v->own_replicas);
    return (uint32_t)max_u64(max_u64(stored, v->own_replicas), v->current->record.parity_shards > 1 ? 3 : 2);
}

static int want_replicas(struct coding *c, const struct coded_volume *v, uint32_t replicas)
{
    const struct set_view *view = &v->replicas.set_view;

    CHECK(replicas <= 2 || replicas <= view->wanted || coded_volume_has_only_stubs(v));
    CHECK(v->code != NULL || v->current == NULL || replicas >= view->wanted);
    return shard_sets_want_replicas(c->deps.controller, v->id, replicas);
}

bool transcode_has_its_replicas(const struct coding *c, const struct coded_volume *v)
{
    const struct set_view *view = &v->replicas.set_view;

    return view->set.coding.replicas == replicas_wanted(c, v) &&
           (v->stage == STAGE_REPLICATED || (v->replicas.full == view->wanted && (v->replicas.traits & NEEDS_REPAIR) == 0));
}

/* ---- progress ---- */

static double share_done(const struct shard_task_report *task)
{
    if (task == NULL || task->total_bytes == 0)
        return 0;
    return (double)min_u64(task->done_bytes, task->total_bytes) / (double)task->total_bytes;
}

static bool is_failing(const struct shard_task_report *task)
{
    return task != NULL && task->failures >= FAILURES_TOLD && task->state != TASK_STATE(DONE);
}

/* Stores the mean share of the conversions that is done.  Returns whether one of them is stuck. */
static bool judge_conversions(const struct coding *c, const struct coded_volume *v, double *share, const struct reporter *waits)
{
    bool is_stuck = false;

    *share = 0;
    FOREACH_REPLICA (r, &v->replicas.set_view) {
        const struct shard_task_report *task = replica_serves(r) ? shard_sets_conversion(c->deps.controller, v->id, r) : NULL;

        if (replica_serves(r))
            *share += (task != NULL ? share_done(task) : replica_uses(r, v->current != NULL ? v->current->record.id : 0)) /
                      v->replicas.full;
        if (!is_stuck && is_failing(task))
            reportf(waits, "Volume %u repeatedly fails to convert on %s: %s.", v->id, r->url,
                    task->why != NULL ? task->why : "see its log");
        else if (!is_stuck && replica_is_absent(r))
            reportf(waits, "Volume %u waits for its replica on %s.", v->id, r->url);
        is_stuck |= is_failing(task) || replica_is_absent(r);
    }
    return is_stuck;
}

/* The three steps of an encode count as equal parts. */
bool transcode_progress(const struct coding *c, const struct coded_volume *v, struct coding_counts *n, const struct reporter *waits)
{
    uint64_t bytes = v->largest != NULL ? space_content(v->largest).bytes : 0;
    bool is_stuck = false;
    double share = 0;

    FOREACH_SHARD_SET (s, v)
        if (s->state == SHARD_SET_NEXT)
            share = ((v->stage == STAGE_VERIFYING) + share_done(s->task)) / 3;
    if (v->stage == STAGE_CONVERTING || v->stage == STAGE_DECODING)
        is_stuck = judge_conversions(c, v, &share, waits);
    if (v->stage == STAGE_CONVERTING)
        share = (2 + share) / 3;
    n->total_bytes += bytes;
    n->done_bytes += (uint64_t)(share * (double)bytes);
    return is_stuck;
}

/* ---- steps ---- */

/* Where space is short, the other steps of a transcode may be waiting for it, so only the writing of shards holds a volume back. */
static bool servers_are_free(const struct coding *c, const struct coded_volume *v)
{
    bool is_short = coded_volume_wants_code(v) && shard_room_is_short(c, v);

    FOREACH_REPLICA (r, &v->replicas.set_view) {
        const struct server_load *load = replica_serves(r) ? coding_load_of(c, r->node) : NULL;

        if (load != NULL && (is_short ? load->encodes > 0 : load->transcodes >= SERVER_TRANSCODES_MAX))
            return false;
    }
    return true;
}

static bool is_healthy(const struct coded_volume *v, const char *verb, const struct reporter *waits)
{
    if ((v->replicas.traits & (NEEDS_REPAIR | TRAIT(CORRUPT) | TRAIT(CONVERTING))) != 0)
        reportf(waits, "Volume %u needs all its replicas, intact, before it is %s.", v->id, verb);
    return v->replicas.traits == 0;
}

/* A second replica doubles the volume's space for a while, so it is made only for a volume whose shards have room. */
static void begin_encode(struct coding *c, const struct coded_volume *v, const struct shard_placement *p, struct coding_note *note)
{
    struct controller *controller = c->deps.controller;

    if (v->replicas.set_view.wanted < 2) {
        if (want_replicas(c, v, 2) == 0)
            coding_book_transcode(c, v, false);
        return;
    }
    if (shard_sets_encode(controller, v->id, v->code->k, v->code->m, p->locations) != 0)
        return;
    note->has_begun = true;
    note->is_repeated = false;
    note->retry_ms = coding_now_ms(c) + BEGIN_MS;
    note->replaces = v->current != NULL ? v->current->record.id : 0;
    if (v->stage != STAGE_PREPARING)
        coding_book_transcode(c, v, true);
    for (uint32_t i = 0; i < p->count; i++)
        coding_book_shard(c, p->nodes[i], p->dirs[i], p->shard_bytes, false);
}

static bool may_encode(struct coding *c, const struct coded_volume *v, const struct coding_note *note, const struct reporter *waits)
{
    const struct set_view *view = &v->replicas.set_view;
    const char *why = shard_sets_failure(c->deps.controller, v->id);

    if (note->has_begun)
        return false;
    if (note->retry_ms > coding_now_ms(c)) {
        reportf(waits, "Volume %u could not be encoded, and is tried again in %s: %s.", v->id,
                phrase_span((note->retry_ms - coding_now_ms(c)) / 1000 + 1).text, why != NULL ? why : "the attempt was dropped");
        return false;
    }
    FOREACH_REPLICA (r, view) {
        if (replica_serves(r) && r->legacy) {
            reportf(waits, "Volume %u has a replica on %s, which runs SeaweedFS or lacks the cluster key. Upgrade or join it.",
                    v->id, r->url);
            return false;
        }
    }
    if (!is_healthy(v, "encoded", waits) || (v->stage != STAGE_PREPARING && !servers_are_free(c, v)))
        return false;
    why = view->wanted > 1 ? shard_sets_why_no_encode(view) : NULL;
    if (why != NULL)
        reportf(waits, "Volume %u cannot be encoded yet: %s.", v->id, why);
    return why == NULL;
}

static void encode(struct coding *c, const struct coded_volume *v, const struct reporter *waits)
{
    struct coding_note *note = coding_note(c, v->id);
    char missing[CODING_WHY_MAX];

    if (note == NULL || !may_encode(c, v, note, waits))
        return;
    struct shard_placement p = shard_placement_for_encode(c, v);

    p.shuffle = note->failures;
    if (c->searches++ >= SEARCHES_MAX && !(shard_room_is_short(c, v) && shard_room_fits_in_place(c, &p)))
        return;
    if (shard_placement_complete(c, &p)) {
        begin_encode(c, v, &p, note);
        return;
    }
    shard_placement_explain(c, &p, missing, sizeof missing);
    reportf(waits, "Volume %u cannot be encoded now: %s.", v->id, missing);
}

/* A decode that the policy asks for is a change of replication.  The others free garbage, which the clients need. */
static bool decode_yields_to_clients(const struct coding *c, const struct coded_volume *v)
{
    return v->code->k == 0 && v->stage == STAGE_CODED && space_content(v->largest).files > 0 &&
           transcode_urgent_garbage(c, v) <= 0;
}

static bool replicas_have_room(const struct coding *c, const struct coded_volume *v, const struct reporter *waits)
{
    uint64_t bytes = space_decode_bytes(v->largest);
    bool yields = decode_yields_to_clients(c, v);

    FOREACH_REPLICA (r, &v->replicas.set_view) {
        if (!replica_serves(r) || r->replica->coded_kib == 0)
            continue;
        bool fits = shard_room_missing_to_decode(c, v, r) == 0;

        if (fits && (!yields || shard_room_decode_spares_clients(c, v, r)))
            continue;
        reportf(waits,
                "Volume %u needs %s%s on disk %u of %s to be decoded. Free some space there, or use `dfs volume move`.",
                v->id, phrase_bytes(bytes).text, fits ? " beyond -clientRoom" : "", r->dir, r->url);
        return false;
    }
    return true;
}

static void decode(struct coding *c, const struct coded_volume *v, const struct reporter *waits)
{
    struct coding_note *note = id_table_find(&c->notes, v->id);

    CHECK(v->code != NULL && v->current != NULL);
    if (!is_healthy(v, "decoded", waits) || v->largest == NULL || (v->stage == STAGE_CODED && !servers_are_free(c, v)) ||
        !replicas_have_room(c, v, waits) || shard_sets_decode(c->deps.controller, v->id) != 0)
        return;
    if (note != NULL)
        note->is_requested = false;
    coding_book_transcode(c, v, false);
    FOREACH_REPLICA (r, &v->replicas.set_view)
        if (replica_serves(r))
            coding_book_bytes(c, r->node, r->dir, space_content(v->largest).bytes);
}

static bool next_is_unwanted(const struct coded_volume *v)
{
    FOREACH_SHARD_SET (s, v)
        if (s->state == SHARD_SET_NEXT)
            return !coded_volume_wants_code(v) || s->record.data_shards != v->code->k || s->record.parity_shards != v->code->m;
    return false;
}

void transcode_step(struct coding *c, const struct coded_volume *v, const struct reporter *waits)
{
    struct controller *controller = c->deps.controller;
    uint32_t replicas = replicas_wanted(c, v);
    enum transcode due = transcode_due(c, v);

    if (next_is_unwanted(v))
        (void)shard_sets_cancel_encode(controller, v->id); /* the next round tries again, as for every change */
    else if (replicas != v->replicas.set_view.set.coding.replicas)
        (void)want_replicas(c, v, replicas);
    else if (due == TRANSCODE_ENCODE)
        encode(c, v, waits);
    else if (due == TRANSCODE_DECODE)
        decode(c, v, waits);
}
