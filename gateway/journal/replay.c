/* Reads the tail that an earlier holder has left, and works out which of that holder's ids must be deleted.
 *
 * A record may be in any range that covers its number.  The tail ends before the first record that all of them lack.  Many records
 * are looked for at once, and the user gets them in order.  If the copy of a disk's tail may not fit in the store, the tail is read
 * in parts: each gets a checkpoint, which frees its records, and then the replay begins again behind it. */
#include "gateway/journal/state.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/log.h"
#include "net/tls/tls.h"

#define SEARCHES 32u
#define TLS_FIRST_SEARCHES 2u
#define TLS_RECORDS_PER_SEARCH 32u /* after so many records, one more search runs at a time */
#define LOSS_PATIENCE_MS 5000u /* with accept_loss, a volume that is unavailable for so long counts as lost */
#define OUTAGE_FAILURES 6u     /* a read has then had its longest timeout, so its volume is not merely slow */

/* The search for one record. */
struct search {
    struct journal *journal;
    enum { SEARCH_UNUSED, SEARCH_RUNNING, SEARCH_SUSPENDED, SEARCH_FOUND, SEARCH_ABSENT } state;
    uint64_t number;
    uint32_t range, ranges_left;
    int damage;     /* why a copy that exists or may exist is of no use, or 0 */
    struct fetch fetch;
    struct journal_header header;
    struct bytes payload;
};

struct replay {
    struct search searches[SEARCHES]; /* by record number */
    uint64_t last_searched;           /* the number of the latest search */
    uint32_t likely_range;            /* that of the record which was found last */
    bool is_lost[ROOT_RANGES_MAX];
    uint64_t last_failed;             /* as the last record says */
    uint32_t *found_in;               /* the range of each record of the tail */
    uint64_t found_cap;
    uint64_t bytes;                   /* of the records that were replayed */
};

static bool covers(const struct root_range *range, uint64_t number)
{
    return number >= range->first_number && number - range->first_number < range->count;
}

static struct fid id_of(const struct root_range *range, uint64_t number)
{
    struct fid fid = range->first;

    fid.key += number - range->first_number;
    return fid;
}

/* ---- searching ---- */

static void on_fetched(struct fetch *f, int rc);

static void ask_next_range(struct search *s)
{
    struct journal *j = s->journal;
    bool gives_up = j->accept_loss || INJECTED(JOURNAL_BUG_ERROR_IS_ABSENT);

    for (; s->ranges_left > 0; s->ranges_left--, s->range = (s->range + 1) % j->ranges.inherited_count) {
        const struct root_range *range = &j->ranges.inherited[s->range];

        if (!covers(range, s->number))
            continue;
        if (j->replay->is_lost[s->range]) {
            s->damage = DFS_EUNAVAILABLE;
            continue;
        }
        s->fetch.req = (struct fetch_request){.fid = id_of(range, s->number), .trusts_absence = true, .fails_if_denied = true,
                                              .looks_up_again = true, .patience_ms = gives_up ? LOSS_PATIENCE_MS : 0,
                                              .done = on_fetched};
        journal_fetch_start(j->client->objects, &s->fetch);
        return;
    }
    s->state = SEARCH_ABSENT;
}

static void start_search(struct journal *j, uint64_t number)
{
    struct search *s = &j->replay->searches[number % SEARCHES];

    s->journal = j;
    s->state = SEARCH_RUNNING;
    s->number = number;
    s->range = j->replay->likely_range;
    s->ranges_left = j->ranges.inherited_count;
    s->damage = 0;
    ask_next_range(s);
}

/* Each concurrent search needs a connection.  A burst of TLS handshakes costs more than the reads of a short tail, and where CPU
 * time is scarce it delays the renewal of the lease until the next takeover begins. */
static uint64_t search_window(const struct journal *j)
{
    uint64_t replayed = j->appends.acked - j->appends.covered;

    if (!tls_is_likely_towards(ADDR_OF_VOLUME_SERVER))
        return SEARCHES;
    return min_u64(TLS_FIRST_SEARCHES + replayed / TLS_RECORDS_PER_SEARCH, SEARCHES);
}

static void fill_window(struct journal *j)
{
    struct replay *r = j->replay;

    while (r->last_searched < j->appends.acked + search_window(j)) {
        r->last_searched++;
        start_search(j, r->last_searched);
    }
}

static int decode_record(struct search *s)
{
    const struct journal *j = s->journal;
    const struct journal_header *h = &s->header;
    int rc = journal_header_decode(s->fetch.needle, &s->header, &s->payload);

    if (rc == 0 && (h->kind != JOURNAL_RECORD || h->journal_id != j->reg.id || h->epoch != j->ranges.inherited[s->range].epoch ||
                    h->number != s->number || h->payload_bytes > JOURNAL_PAYLOAD_MAX))
        return DFS_ECORRUPT;
    return rc;
}

static void on_fetched(struct fetch *f, int rc)
{
    struct search *s = CONTAINER_OF(f, struct search, fetch);
    struct journal *j = s->journal;

    if (rc == 0)
        rc = decode_record(s);
    if (rc == 0) {
        s->state = SEARCH_FOUND;
        j->replay->likely_range = s->range;
    } else if (rc == DFS_EDENIED || rc == DFS_EVERSION) {
        journal_fail(j, rc, "cannot read record %" PRIu64 " of '%s': %s", s->number, j->root.name,
                     rc == DFS_EDENIED ? f->op.error : dfs_err_text(rc));
    } else if (rc == DFS_EUNAVAILABLE) { /* without a lease, the masters may be what is unavailable */
        CHECK(j->accept_loss || INJECTED(JOURNAL_BUG_ERROR_IS_ABSENT));
        for (uint32_t i = 0; i < j->ranges.inherited_count && journal_has_lease(j); i++)
            j->replay->is_lost[i] |= j->ranges.inherited[i].first.volume_id == f->req.fid.volume_id;
        ask_next_range(s);
    } else {
        s->damage = rc != DFS_ENOTFOUND ? rc : s->damage;
        s->ranges_left--;
        s->range = (s->range + 1) % j->ranges.inherited_count;
        ask_next_range(s);
    }
    if (s->state != SEARCH_RUNNING)
        journal_wake(j);
}

/* ---- the predecessor's ids ---- */

/* When the predecessor sent the last record of the tail, it had acknowledged all but the RECORDS_IN_FLIGHT last ones.  If no write
 * of such a record had failed, the record has exactly one needle.  The record after the tail was never acknowledged, so the
 * predecessor cannot have gone further than RECORDS_IN_FLIGHT beyond it.  Every other id up to there is doubtful.
 *
 * After a loss, any later id may have a record too.  Deleting them all takes long, so it is done only once, after late writes. */
static int list_dead_ids(struct journal *j, bool has_lost_records, struct dead_runs *out)
{
    uint64_t first = j->appends.covered + 1, last = j->appends.acked;
    uint64_t late_s = clock_latest_s() + LATE_WRITE_S;

    for (uint32_t i = 0; i < j->ranges.inherited_count; i++) {
        const struct root_range *range = &j->ranges.inherited[i];

        for (uint64_t n = max_u64(first, range->first_number); covers(range, n); n++) {
            bool is_known = n > j->replay->last_failed && n + RECORDS_IN_FLIGHT <= last;
            struct dead_run run = {.first = id_of(range, n), .count = 1, .is_doubtful = !is_known, .version = j->root.version};

            if (n > last + RECORDS_IN_FLIGHT) {
                if (!has_lost_records)
                    break;
                run.due_s = late_s;
                run.is_doubtful = false;
            }
            if ((!is_known || j->replay->found_in[n - first] == i) && dead_runs_add(out, &run) != 0)
                return DFS_ENOMEM;
        }
    }
    return 0;
}

static void end_replay(struct journal *j, const struct search *absent)
{
    bool has_tail = j->appends.acked > j->appends.covered;

    /* All later records are given up, so every range must have been asked for the very next one. */
    CHECK(absent->ranges_left == 0 && (absent->number == j->appends.acked + 1 || INJECTED(JOURNAL_BUG_SKIP_LAST_RECORD)));
    if (absent->damage != 0 && !j->accept_loss && !INJECTED(JOURNAL_BUG_ERROR_IS_ABSENT)) {
        journal_fail(j, DFS_ECORRUPT, "record %" PRIu64 " of '%s' is corrupt; start all volume servers, because another "
                     "replica may be intact. Otherwise give up that record and all later ones: dfs journal accept %s",
                     absent->number, j->root.name, j->root.name);
        return;
    }
    if (absent->damage != 0)
        log_warning("journal '%s': record %" PRIu64 " and any later ones are given up: %s", j->root.name, absent->number,
                    dfs_err_text(absent->damage));
    /* The records that were found may be failed attempts that are rolled back later, so a checkpoint must copy them.  The ids of
     * the predecessor die with that checkpoint. */
    if (!journal_allocated(j, list_dead_ids(j, j->accept_loss, has_tail ? &j->appends.dead : &j->root.dead)))
        return;
    if (has_tail) {
        j->checkpoint.is_wanted = true;
    } else {
        j->ranges.inherited_count = 0;
        j->commit.is_wanted = true;
    }
    replay_stop(j);
    j->phase = PHASE_RECOVERING;
}

/* A takeover that runs while the volume servers start may not know the free space yet. */
static bool is_part_complete(const struct journal *j)
{
    const struct journal_space *space = &j->space.reported;
    uint64_t limit_bytes = space->smallest_disk_bytes != 0 ? journal_tail_limit_bytes(j) : TAIL_BYTES_MIN;

    return j->root.kind == JOURNAL_KIND_DISK && j->goal != GOAL_REMOVE &&
           j->replay->bytes >= max_u64(limit_bytes, space->room_bytes / 2);
}

/* The last record of the tail is not known yet, so any id of these records may have a failed write. */
static void end_part(struct journal *j)
{
    for (const struct root_range *range = j->ranges.inherited; range < j->ranges.inherited + j->ranges.inherited_count; range++) {
        uint64_t first = max_u64(j->appends.covered + 1, range->first_number);
        uint64_t end = min_u64(j->appends.acked + 1, range->first_number + range->count);

        if (first >= end)
            continue;
        struct dead_run run = {.first = id_of(range, first), .count = (uint32_t)(end - first), .is_doubtful = true};
        if (!journal_allocated(j, dead_runs_add(&j->appends.dead, &run)))
            return;
    }
    j->ranges.has_unread_tail = j->checkpoint.is_wanted = true;
    replay_stop(j);
    j->phase = PHASE_RECOVERING;
}

/* ---- replaying ---- */

static void replay_record(struct journal *j, const struct search *s)
{
    struct replay *r = j->replay;
    uint64_t index = j->appends.acked - j->appends.covered;

    CHECK(s->number == j->appends.acked + 1);
    if (!journal_allocated(j, ARRAY_RESERVE(r->found_in, r->found_cap, index + 1) ? 0 : DFS_ENOMEM))
        return;
    r->found_in[index] = s->range;
    r->last_failed = s->header.last_failed;
    r->bytes += s->payload.n;
    j->appends.last = j->appends.acked = s->number;

    int rc = j->ops->replay(j->arg, s->payload);
    if (rc != 0)
        journal_fail(j, rc, "cannot replay record %" PRIu64 " of '%s': %s", s->number, j->root.name, dfs_err_text(rc));
}

static struct search *next_search(const struct journal *j)
{
    struct search *next = &j->replay->searches[(j->appends.acked + 1) % SEARCHES];
    struct search *after = &j->replay->searches[(j->appends.acked + 2) % SEARCHES];

    if (INJECTED(JOURNAL_BUG_SKIP_LAST_RECORD) && next->state == SEARCH_FOUND && after->state != SEARCH_FOUND)
        return after;
    return next;
}

/* An outage may last until an operator ends it, so only the search for the next record keeps retrying.  With accept_loss, all
 * searches go on, so that they run out of patience together. */
static void suspend_or_resume_searches(struct journal *j)
{
    const struct search *next = next_search(j);
    bool is_outage = next->state == SEARCH_RUNNING && next->fetch.op.failures >= OUTAGE_FAILURES && !j->accept_loss;

    for (struct search *s = j->replay->searches; s < j->replay->searches + SEARCHES; s++) {
        if (is_outage && s != next && s->state == SEARCH_RUNNING) {
            s->state = SEARCH_SUSPENDED;
            journal_fetch_release(&s->fetch);
        } else if (!is_outage && s->state == SEARCH_SUSPENDED) {
            s->state = SEARCH_RUNNING;
            ask_next_range(s);
        }
    }
}

void replay_step(struct journal *j)
{
    if (j->phase != PHASE_REPLAYING)
        return;
    if (j->ranges.inherited_count == 0) {
        j->phase = PHASE_RECOVERING;
        return;
    }
    if (j->replay == NULL) {
        j->replay = calloc(1, sizeof *j->replay);
        if (!journal_allocated(j, j->replay != NULL ? 0 : DFS_ENOMEM))
            return;
        j->replay->last_searched = j->appends.acked;
        fill_window(j);
    }
    suspend_or_resume_searches(j);
    struct search *s = next_search(j);
    for (; s->state == SEARCH_FOUND && !j->is_ending; s = next_search(j)) {
        if (is_part_complete(j)) {
            end_part(j);
            return;
        }
        replay_record(j, s);
        fill_window(j);
    }
    if (s->state == SEARCH_ABSENT && !j->is_ending)
        end_replay(j, s);
}

const struct fetch *replay_oldest_read(const struct journal *j)
{
    return j->replay != NULL ? &next_search(j)->fetch : NULL;
}

void replay_stop(struct journal *j)
{
    if (j->replay == NULL)
        return;
    for (uint32_t i = 0; i < SEARCHES; i++)
        journal_fetch_release(&j->replay->searches[i].fetch);
    free(j->replay->found_in);
    free(j->replay);
    j->replay = NULL;
}
