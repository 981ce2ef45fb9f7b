/* Keeps a supply of ids, and writes records and blobs under them.
 *
 * A range is used only after a committed root lists it, so that a successor knows every id that may have been written.  It is
 * replaced before it runs out, and at once after a write to it has failed.  It stays listed while it holds a needle that no
 * committed checkpoint accounts for. */
#include "gateway/journal/state.h"

#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/excluded_servers.h"
#include "net/client/timing.h"

#define BLOB_IDS 256u                /* few, because a successor deletes all that are open */
#define RANGE_BYTES_MAX (256u << 20) /* the master does not see these writes coming, so a volume may exceed its limit by them */
#define RANGES_MANY 64u
#define RECORD_RANGES_MAX 1024u      /* leaves room in the root for the blob ranges of the checkpoint that closes them */
#define GATHER_MS 100u
#define SSD_RANGE_MS       60000u /* a range in use is replaced so often, because a repair may move its volume off the SSDs */
#define FULL_PAUSE_DIVISOR 8u /* a write that the reserve rejects pauses for this fraction of the time that it has waited */
#define FULL_PAUSE_MAX_MS 30000u

/* Several ranges spread large writes over volumes.  A stream may have more. */
static const uint32_t wanted_ranges[RANGE_KINDS] = {[RANGE_SMALL_RECORDS] = 1, [RANGE_LARGE_RECORDS] = 4, [RANGE_BLOBS] = 2};

struct range {
    TAILQ_ENTRY(range) link;
    struct root_range ids;
    unsigned supply;
    uint64_t assigned_ms;
    const struct addr *server;
    uint64_t version;     /* of the first root that lists it, or 0 */
    uint64_t bytes;       /* sent to it */
    uint64_t max_bytes;   /* after which it is replaced */
    uint32_t used;        /* blob ids since the last checkpoint */
    uint32_t in_flight;
    uint32_t plan_version; /* of the writer when it was ordered */
    uint64_t last_stored; /* the highest record in it; for blobs, 1 if one was stored since the last checkpoint */
    bool has_failed, is_in_reserve, is_obsolete;
    bool is_for_small_stream; /* it is given up when that ends, because a takeover needs the volume of every range */
    bool may_be_far; /* its assign followed a failure, and did not name the site */
};

static bool is_committed(const struct journal *j, const struct range *r)
{
    return r->version != 0 && r->version <= j->reg.version;
}

/* How many of its ids are behind the record with this number, or behind the next blob. */
static uint64_t position(const struct range *r, uint64_t number)
{
    return r->ids.kind == RANGE_BLOBS ? r->used : number - r->ids.first_number;
}

static enum range_kind kind_of_supply(unsigned supply)
{
    return supply == SUPPLY_SSD ? RANGE_SMALL_RECORDS : (enum range_kind)supply;
}

bool ranges_have_small_stream(const struct journal *j)
{
    return small_stream_is_active(&j->ranges.small, journal_now_ms(j));
}

static uint32_t ssd_width(const struct journal *j)
{
    return small_stream_width(&j->ranges.small, journal_now_ms(j));
}

/* Whether it needs no replacement yet. */
static bool is_fresh(const struct journal *j, const struct range *r)
{
    uint64_t ids = r->ids.kind == RANGE_BLOBS ? BLOB_IDS : ROOT_RANGE_IDS_MAX;

    if (r->supply == SUPPLY_SSD && r->bytes > 0 && journal_now_ms(j) >= r->assigned_ms + SSD_RANGE_MS)
        return false;
    if (r->is_for_small_stream && ssd_width(j) == 1)
        return false;
    if (r->supply == RANGE_LARGE_RECORDS && r->plan_version != j->writer.plan.version)
        return false;
    if (excluded_servers_has_since(r->server, r->assigned_ms))
        return false;
    if (r->may_be_far && r->bytes > 0 && writer_should_return_to_site(&j->writer, r->assigned_ms))
        return false;
    return !r->has_failed && (!r->is_in_reserve || j->writer.is_full) && r->bytes < r->max_bytes &&
           position(r, j->appends.last + 1) + ids / 2 < r->ids.count;
}

static uint32_t count_fresh(const struct journal *j, unsigned supply, bool only_committed)
{
    const struct range *r;
    uint32_t count = 0;

    TAILQ_FOREACH(r, &j->ranges.own, link)
        count += r->supply == supply && is_fresh(j, r) && (!only_committed || is_committed(j, r));
    return count;
}

/* Whether a needle in it may be neither dead nor accounted for by the checkpoint of the next root. */
static bool has_open_needles(const struct journal *j, const struct range *r)
{
    return r->in_flight > 0 || r->last_stored > (r->ids.kind == RANGE_BLOBS ? 0 : j->root.last_record);
}

static void drop(struct journal *j, struct range *r)
{
    CHECK(!has_open_needles(j, r));
    TAILQ_REMOVE(&j->ranges.own, r, link);
    j->ranges.own_count--;
    free(r);
}

static void give_up(struct journal *j, struct range *r)
{
    r->has_failed = true;
    if (r->version == 0) /* these would pile up for as long as no root can be stored */
        drop(j, r);
}

/* A takeover needs every range in the root, so even an idle journal commits one without those on SSDs that may be gone. */
static void give_up_ssd(struct journal *j)
{
    struct range *next;

    for (struct range *r = TAILQ_FIRST(&j->ranges.own); r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        if (r->supply != SUPPLY_SSD || r->has_failed)
            continue;
        j->commit.is_wanted |= r->version != 0 && !has_open_needles(j, r);
        give_up(j, r);
    }
}

/* ---- the supply ---- */

static struct writer *writer_of(struct journal *j, unsigned supply)
{
    return supply == SUPPLY_SSD ? ssd_writer(j) : &j->writer;
}

static void add_range(struct journal *j, unsigned supply, const struct writer_assign *a)
{
    enum range_kind kind = kind_of_supply(supply);
    struct range *r = calloc(1, sizeof *r);

    if (r == NULL) {
        journal_allocated(j, DFS_ENOMEM);
        return;
    }
    /* It covers the records in flight too, because one of them may need another attempt. */
    r->ids = (struct root_range){kind, a->result.reply.fid, a->count, kind == RANGE_BLOBS ? 0 : j->appends.acked + 1, j->reg.epoch};
    r->supply = supply;
    r->plan_version = j->ranges.orders[supply].plan_version;
    r->assigned_ms = journal_now_ms(j);
    r->server = a->result.addr;
    r->is_for_small_stream = supply == SUPPLY_SSD && count_fresh(j, supply, false) > 0;
    r->may_be_far = a->result.omits_site;
    r->is_in_reserve = a->uses_reserve;
    r->max_bytes = RANGE_BYTES_MAX;
    if (!r->is_in_reserve) /* there, the root that lists a successor would take the last space */
        r->max_bytes = min_u64(r->max_bytes, a->result.reply.max_bytes);
    TAILQ_INSERT_TAIL(&j->ranges.own, r, link);
    j->ranges.own_count++;
}

static void on_assigned(struct writer_assign *a, int rc)
{
    struct range_order *order = CONTAINER_OF(a, struct range_order, assign);
    struct journal *j = order->journal;
    unsigned supply = (unsigned)(order - j->ranges.orders);

    order->failures = rc == 0 ? 0 : order->failures + 1;
    if (supply != SUPPLY_SSD) {
        order->retry_ms = journal_now_ms(j) + retry_pause_ms(order->failures);
    } else if (rc != 0) {
        ssd_note_failure(j, false);
        give_up_ssd(j);
    }
    if (rc == 0)
        add_range(j, supply, a);
    journal_wake(j);
}

static bool needs_range(const struct journal *j, unsigned supply)
{
    enum range_kind kind = kind_of_supply(supply);
    uint32_t fresh = count_fresh(j, supply, false);

    if (supply == SUPPLY_SSD && (j->goal != GOAL_SERVE || !ssd_is_wanted(j)))
        return false;
    if (j->goal == GOAL_SERVE && supply == RANGE_LARGE_RECORDS)
        return fresh < write_stream_width(&j->ranges.stream, wanted_ranges[supply]);
    if (supply == SUPPLY_SSD)
        return fresh < ssd_width(j);
    if (j->goal == GOAL_SERVE)
        return fresh < wanted_ranges[supply];
    return fresh == 0 && (kind == RANGE_BLOBS ? !TAILQ_EMPTY(&j->checkpoint.blobs) : j->appends.in_flight[kind] > 0);
}

static struct stripe_volumes stripe_of(const struct journal *j, unsigned supply)
{
    struct stripe_volumes stripe = {0};
    const struct range *r;

    TAILQ_FOREACH (r, &j->ranges.own, link)
        if (r->supply == supply && is_fresh(j, r))
            stripe_volumes_add(&stripe, r->ids.first.volume_id);
    return stripe;
}

static void on_planned(struct write_stream *stream)
{
    journal_wake(CONTAINER_OF(stream, struct journal, ranges.stream));
}

void ranges_init(struct journal *j)
{
    TAILQ_INIT(&j->ranges.own);
    j->ranges.stream = (struct write_stream){.writer = &j->writer, .planned = on_planned};
}

void ranges_step(struct journal *j)
{
    /* Orders that are under way may add one range to each supply. */
    uint32_t count = j->ranges.own_count + j->ranges.inherited_count + SUPPLIES;

    if (!journal_may_commit(j) || !journal_has_user(j) || journal_stays_removed(j))
        return;
    if (count > ROOT_RANGES_MAX) {
        journal_fail(j, DFS_ETOOBIG, "too many writes of one checkpoint of '%s' have failed: %s", j->root.name, j->writer.trouble);
        return;
    }
    if (!ssd_is_wanted(j))
        give_up_ssd(j);
    for (unsigned supply = 0; supply < SUPPLIES; supply++) {
        struct range_order *order = &j->ranges.orders[supply];
        enum range_kind kind = kind_of_supply(supply);

        if (order->assign.is_running || (kind != RANGE_BLOBS && count > RECORD_RANGES_MAX) || !needs_range(j, supply) ||
            !journal_time_has_come(j, order->retry_ms))
            continue;
        order->journal = j;
        order->started_ms = journal_now_ms(j);
        order->assign.is_data = kind != RANGE_SMALL_RECORDS;
        order->assign.count = kind == RANGE_BLOBS ? BLOB_IDS : ROOT_RANGE_IDS_MAX;
        order->assign.avoids_reserve = supply == SUPPLY_SSD;
        order->assign.is_for_stream = supply == RANGE_LARGE_RECORDS || (supply == SUPPLY_SSD && j->root.kind == JOURNAL_KIND_DISK);
        order->assign.stripe = stripe_of(j, supply);
        order->plan_version = j->writer.plan.version;
        order->assign.done = on_assigned;
        int rc = writer_assign_start(writer_of(j, supply), &order->assign);
        if (rc != 0)
            on_assigned(&order->assign, rc);
    }
}

bool ranges_are_arriving(struct journal *j)
{
    for (const struct range_order *order = j->ranges.orders; order < j->ranges.orders + SUPPLIES; order++)
        if (order->assign.is_running && order->failures == 0 && !journal_time_has_come(j, order->started_ms + GATHER_MS))
            return true;
    return false;
}

bool ranges_are_many(const struct journal *j)
{
    return j->ranges.own_count > RANGES_MANY;
}

/* ---- ranges in the root ---- */

void ranges_inherit(struct journal *j)
{
    struct ranges *ranges = &j->ranges;

    ranges->inherited = j->root.ranges;
    for (uint32_t i = 0; i < j->root.range_count; i++) {
        struct root_range range = j->root.ranges[i];
        struct dead_run run = {.first = range.first, .count = range.count, .is_doubtful = true, .version = j->root.version};

        if (range.kind != RANGE_BLOBS)
            ranges->inherited[ranges->inherited_count++] = range;
        else
            journal_allocated(j, dead_runs_add(&j->root.dead, &run));
    }
    j->root.ranges = NULL;
    j->root.range_count = 0;
}

/* A root lists the record ranges of one epoch only. */
static bool may_list(const struct journal *j, const struct range *r)
{
    return r->ids.kind == RANGE_BLOBS || j->ranges.inherited_count == 0;
}

bool ranges_need_commit(const struct journal *j)
{
    const struct range *r;

    TAILQ_FOREACH(r, &j->ranges.own, link)
        if (r->version == 0 && may_list(j, r))
            return true;
    return false;
}

/* Removes the ids of the records up to `last`. */
static void close_records(struct root_range *ids, uint64_t last)
{
    uint64_t closed = min_u64(max_u64(last + 1, ids->first_number) - ids->first_number, ids->count);

    ids->first.key += closed;
    ids->count -= (uint32_t)closed;
    ids->first_number += closed;
}

void ranges_apply_checkpoint(struct journal *j)
{
    struct ranges *ranges = &j->ranges;
    struct range *r;
    uint32_t kept = 0;

    for (uint32_t i = 0; ranges->has_unread_tail && i < ranges->inherited_count; i++) {
        close_records(&ranges->inherited[i], j->root.last_record);
        if (ranges->inherited[i].count > 0)
            ranges->inherited[kept++] = ranges->inherited[i];
    }
    ranges->inherited_count = kept;
    TAILQ_FOREACH(r, &ranges->own, link) {
        if (r->ids.kind != RANGE_BLOBS) {
            close_records(&r->ids, j->root.last_record);
            continue;
        }
        CHECK(r->in_flight == 0 && r->used <= r->ids.count);
        r->ids.first.key += r->used;
        r->ids.count -= r->used;
        r->last_stored = r->used = 0;
    }
}

static bool is_needed(const struct journal *j, const struct range *r)
{
    if (has_open_needles(j, r))
        return true;
    if (j->phase == PHASE_RELEASING || journal_stays_removed(j) || r->has_failed ||
        position(r, j->appends.acked + 1) >= r->ids.count)
        return false;
    return is_fresh(j, r) || count_fresh(j, r->supply, true) == 0;
}

void ranges_list(struct journal *j)
{
    struct journal_root *root = &j->root;
    struct range *r, *next;

    free(root->ranges);
    root->range_count = 0;
    root->ranges = calloc(j->ranges.inherited_count + j->ranges.own_count + 1, sizeof *root->ranges);
    if (root->ranges == NULL) {
        journal_allocated(j, DFS_ENOMEM);
        return;
    }
    for (uint32_t i = 0; i < j->ranges.inherited_count; i++)
        root->ranges[root->range_count++] = j->ranges.inherited[i];
    TAILQ_FOREACH(r, &j->ranges.own, link)
        r->is_obsolete = !is_needed(j, r);
    for (r = TAILQ_FIRST(&j->ranges.own); r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        if (r->is_obsolete) {
            drop(j, r);
        } else if (may_list(j, r)) {
            r->version = r->version != 0 ? r->version : root->version;
            root->ranges[root->range_count++] = r->ids;
        }
    }
}

void ranges_verify(const struct journal *j)
{
    const struct range *r;
    const struct range_write *w;
    uint32_t count = 0, in_flight = 0;

    TAILQ_FOREACH(r, &j->ranges.own, link) {
        CHECK(r->ids.epoch == j->reg.epoch && r->used <= r->ids.count && (r->version == 0 || may_list(j, r)));
        CHECK(is_committed(j, r) || (r->in_flight == 0 && r->used == 0 && r->last_stored == 0));
        count++;
        in_flight += r->in_flight;
    }
    TAILQ_FOREACH(w, &j->checkpoint.blobs, link)
        in_flight -= w->range != NULL;
    for (w = j->appends.slots; w < j->appends.slots + RECORDS_IN_FLIGHT; w++)
        in_flight -= w->range != NULL;
    CHECK(count == j->ranges.own_count && in_flight == 0);
}

void ranges_stop(struct journal *j)
{
    struct range *next;

    for (unsigned supply = 0; supply < SUPPLIES; supply++)
        writer_assign_cancel(&j->ranges.orders[supply].assign);
    write_stream_stop(&j->ranges.stream);
    for (struct range *r = TAILQ_FIRST(&j->ranges.own); r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        free(r);
    }
    TAILQ_INIT(&j->ranges.own);
    j->ranges.own_count = 0;
    free(j->ranges.inherited);
    j->ranges.inherited = NULL;
}

/* ---- writing ---- */

/* A range that is being replaced is the last resort. */
static struct range *find_usable(const struct journal *j, unsigned supply, uint64_t number)
{
    struct range *r, *best = NULL;

    TAILQ_FOREACH(r, &j->ranges.own, link) {
        if (r->supply != supply || r->has_failed || !is_committed(j, r) || position(r, number) >= r->ids.count)
            continue;
        best = r;
        if (is_fresh(j, r))
            break;
    }
    return best;
}

bool journal_is_on_ssd(const struct journal *j)
{
    return ssd_is_wanted(j) && find_usable(j, SUPPLY_SSD, j->appends.last + 1) != NULL;
}

/* Fresh ranges take turns.  A record gets one attempt on the SSDs. */
static struct range *pick(struct journal *j, const struct range_write *w)
{
    struct range *best = NULL;

    if (w->kind == RANGE_SMALL_RECORDS && w->send.failures == 0 && ssd_is_wanted(j))
        best = find_usable(j, SUPPLY_SSD, w->number);
    if (best == NULL)
        best = find_usable(j, w->kind, w->number);
    if (best != NULL) {
        TAILQ_REMOVE(&j->ranges.own, best, link);
        TAILQ_INSERT_TAIL(&j->ranges.own, best, link);
    }
    return best;
}

void ranges_give_up(struct journal *j, uint32_t volume_id)
{
    struct range *next;

    for (struct range *r = TAILQ_FIRST(&j->ranges.own); r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        if (r->ids.first.volume_id == volume_id || master_client_is_silent(j->client->objects->masters, r->server))
            give_up(j, r);
    }
}

void ranges_leave_collection(struct journal *j)
{
    struct range *next;

    for (unsigned supply = 0; supply < SUPPLIES; supply++) {
        if (kind_of_supply(supply) == RANGE_SMALL_RECORDS)
            continue;
        writer_assign_cancel(&j->ranges.orders[supply].assign);
        j->ranges.orders[supply].failures = 0;
        j->ranges.orders[supply].retry_ms = 0;
    }
    for (struct range *r = TAILQ_FIRST(&j->ranges.own); r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        if (r->ids.kind != RANGE_SMALL_RECORDS)
            give_up(j, r);
    }
}

/* The transactions of a map have no deep queue, so only a disk forms a stream of small records. */
static void note_ssd_record(struct journal *j, const struct range_write *w)
{
    uint64_t now_ms = journal_now_ms(j);
    uint32_t width = ssd_width(j);
    bool is_alone = j->appends.in_flight[RANGE_SMALL_RECORDS] == 1;

    ssd_note_record(j, w->number);
    if (j->root.kind == JOURNAL_KIND_DISK)
        small_stream_note(&j->ranges.small, w->user->needle.bytes, is_alone, now_ms - w->started_ms, now_ms);
    if (ssd_width(j) > width)
        journal_wake(j);
}

static void on_sent(struct writer_send *s, int rc)
{
    struct range_write *w = CONTAINER_OF(s, struct range_write, send);
    struct journal *j = w->journal;
    struct range *r = w->range;

    w->range = NULL;
    r->in_flight--;
    if (INJECTED(JOURNAL_BUG_SSD_FULL_IS_STORED) && r->supply == SUPPLY_SSD && rc == DFS_ENOSPC)
        rc = 0;
    if (rc == 0 || (INJECTED(JOURNAL_BUG_ACK_BEFORE_STORED) && w->kind != RANGE_BLOBS && rc != DFS_EUNAVAILABLE)) {
        r->last_stored = max_u64(r->last_stored, w->kind == RANGE_BLOBS ? 1 : w->number);
        if (r->supply == SUPPLY_SSD)
            note_ssd_record(j, w);
        w->is_stored = true;
        w->stored(w);
        return;
    }
    if (rc != DFS_EUNAVAILABLE) {
        /* Doubtful ids stay in the root for a day, and in a full store such roots would use up the reserve. */
        journal_discard(j, &w->user->needle.fid, rc != DFS_ENOSPC);
        j->appends.last_failed = max_u64(j->appends.last_failed, w->number);
    }
    if (r->supply == SUPPLY_SSD && !r->has_failed)
        ssd_note_failure(j, true);
    ranges_give_up(j, r->ids.first.volume_id);
    CHECK(r->has_failed);
    if (rc == DFS_ENOSPC && s->uses_reserve && w->user->is_optional) {
        CHECK(w->kind == RANGE_BLOBS);
        w->user->is_rejected = true;
        w->stored(w);
        return;
    }
    uint64_t pause_ms = retry_pause_ms(s->failures), now_ms = journal_now_ms(j);
    if (rc == DFS_ENOSPC && j->writer.is_full) /* each attempt costs a root, which is written to the last of the reserve */
        pause_ms = max_u64(pause_ms, min_u64((now_ms - w->started_ms) / FULL_PAUSE_DIVISOR, FULL_PAUSE_MAX_MS));
    w->retry_ms = now_ms + pause_ms;
    journal_wake(j);
}

void range_write_init(struct range_write *w, enum journal_needle_kind kind)
{
    const struct journal *j = w->journal;
    struct journal_write *user = w->user;
    struct journal_header h = {.kind = kind,
                               .journal_id = j->reg.id,
                               .epoch = j->reg.epoch,
                               .number = w->number,
                               .last_failed = kind == JOURNAL_RECORD ? j->appends.last_failed : 0};

    CHECK(user->piece_count <= JOURNAL_PIECES_MAX);
    journal_header_encode(&h, user->pieces, user->piece_count, w->header);
    user->needle = (struct journal_needle){.born = j->checkpoint.committed + 1};
    w->send.body[0] = bytes_of(w->header, sizeof w->header);
    w->send.body_count = 1;
    for (uint32_t i = 0; i < user->piece_count; i++) {
        user->needle.bytes += (uint32_t)user->pieces[i].n;
        if (user->pieces[i].n > 0)
            w->send.body[w->send.body_count++] = user->pieces[i];
    }
    w->send.failures = 0;
    w->send.done = on_sent;
    w->started_ms = journal_now_ms(j);
    w->retry_ms = 0;
    w->is_stored = false;
    if (w->kind == RANGE_LARGE_RECORDS)
        write_stream_note(&w->journal->ranges.stream, user->needle.bytes);
}

void range_write_step(struct range_write *w)
{
    struct journal *j = w->journal;
    struct fid *fid = &w->user->needle.fid;

    if (w->is_stored || w->range != NULL || !journal_time_has_come(j, w->retry_ms) || (w->range = pick(j, w)) == NULL)
        return;
    /* A failed write ends the use of its range, so no id is written twice. */
    CHECK(is_committed(j, w->range) && !w->range->has_failed && position(w->range, w->number) < w->range->ids.count);
    *fid = w->range->ids.first;
    fid->key += position(w->range, w->number);
    w->range->used += w->kind == RANGE_BLOBS;
    w->range->bytes += w->user->needle.bytes;
    w->range->in_flight++;
    /* A map may have built a large record before it knew that the store is full, and its deletes wait behind that record. */
    w->send.is_required = w->kind == RANGE_BLOBS ? !w->user->is_optional : journal_kind_is_map(j->root.kind);
    w->send.remaining_bytes = j->checkpoint.remaining_bytes;
    w->send.is_data = w->kind != RANGE_SMALL_RECORDS;
    w->send.avoids_reserve = w->range->supply == SUPPLY_SSD;
    w->send.is_of_stream = w->range->supply == SUPPLY_SSD && ranges_have_small_stream(j);
    if (writer_send_start(writer_of(j, w->range->supply), &w->send, fid, w->range->server) != 0)
        on_sent(&w->send, DFS_EUNAVAILABLE);
}
