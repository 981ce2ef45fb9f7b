/* Collects the changes of transactions into records, appends them, and replays those of a predecessor.
 *
 * A record is sent as soon as the journal accepts one, and the transactions that end before that share it. */
#include "gateway/map/state.h"

#include "needle/array.h"
#include "needle/err.h"

/* ---- applying ---- */

static int apply_entries(struct map *m, struct bytes changes, uint64_t record)
{
    struct lsm_parser p = {.rest = changes};
    struct lsm_change change;
    int rc = 0;

    while (rc == 0 && p.rest.n > 0 && (rc = lsm_record_take(&p, &change)) == 0)
        if (change.kind != LSM_RETIRE)
            rc = lsm_memtable_put(m->memtable, &change.entry);
    lsm_memtable_commit(m->memtable, record);
    return rc;
}

/* A predecessor's record has no sizes, so they read as 0. */
static int collect_retirements(struct lsm_log *log, struct bytes changes, struct bytes sizes)
{
    struct lsm_parser p = {.rest = changes}, size_parser = {.rest = sizes};
    struct lsm_change change;

    while (p.rest.n > 0 && lsm_record_take(&p, &change) == 0) {
        if (change.kind != LSM_RETIRE)
            continue;
        if (!ARRAY_RESERVE(log->retirements, log->retirement_cap, log->retirement_count + 1ull))
            return DFS_ENOMEM;
        change.retirement.bytes = (uint32_t)lsm_take_number(&size_parser, 4);
        log->retirements[log->retirement_count++] = change.retirement;
    }
    return 0;
}

int lsm_log_replay(struct map *m, struct bytes payload)
{
    struct lsm_parser p = {.rest = payload};
    uint8_t version;
    uint64_t unique;
    int rc = lsm_record_take_header(&p, &version, &unique);

    if (rc != 0)
        return rc;
    if (version > m->tree.version)
        m->tree.version = version;
    m->tree.unique = max_u64(m->tree.unique, unique);
    rc = apply_entries(m, p.rest, 0);
    return rc != 0 ? rc : collect_retirements(&m->log, p.rest, BYTES_NONE);
}

int lsm_log_reapply(struct map *m)
{
    int rc = 0;

    for (const struct lsm_record *r = TAILQ_FIRST(&m->log.pending); r != NULL && rc == 0; r = TAILQ_NEXT(r, link))
        rc = apply_entries(m, bytes_of(r->changes.p, r->changes.n), r->number);
    return rc;
}

/* ---- retirements ---- */

static int compare_retirements(const void *a, const void *b)
{
    const struct fid *x = &((const struct lsm_retirement *)a)->first, *y = &((const struct lsm_retirement *)b)->first;

    if (x->volume_id != y->volume_id)
        return x->volume_id < y->volume_id ? -1 : 1;
    return (x->key > y->key) - (x->key < y->key);
}

static bool continues(const struct lsm_retirement *a, const struct lsm_retirement *b)
{
    return a->first.volume_id == b->first.volume_id && a->first.cookie == b->first.cookie && a->born == b->born &&
           a->first.key + a->count == b->first.key && a->count + b->count <= MAP_RETIRE_MAX && b->bytes <= UINT32_MAX - a->bytes;
}

int lsm_log_retire(struct map *m)
{
    struct lsm_log *log = &m->log;
    int rc = 0;

    if (log->retirement_count > 0)
        qsort(log->retirements, log->retirement_count, sizeof *log->retirements, compare_retirements);
    for (uint32_t i = 0; i < log->retirement_count && rc == 0;) {
        struct lsm_retirement run = log->retirements[i++];

        for (; i < log->retirement_count && continues(&run, &log->retirements[i]); i++) {
            run.count += log->retirements[i].count;
            run.bytes += log->retirements[i].bytes;
        }
        rc = journal_retire_ids(m->journal, &run.first, run.count, run.born, run.bytes);
    }
    free(log->retirements);
    log->retirements = NULL;
    log->retirement_count = log->retirement_cap = 0;
    return rc;
}

/* ---- appending ---- */

static void free_record(struct lsm_log *log, struct lsm_record *r)
{
    TAILQ_REMOVE(&log->pending, r, link);
    log->pending_bytes -= r->changes.n;
    lsm_buffer_release(&r->changes);
    lsm_buffer_release(&r->sizes);
    free(r);
}

/* The journal calls progress() next, which completes the transactions. */
static void on_acknowledged(struct journal_write *w)
{
    struct lsm_record *r = w->arg;
    struct map *m = r->map;

    if (r->sizes.n > 0)
        lsm_succeeded(m, collect_retirements(&m->log, bytes_of(r->changes.p, r->changes.n), bytes_of(r->sizes.p, r->sizes.n)));
    m->log.acked = r->number;
    free_record(&m->log, r);
}

/* A large record would go to the data directories, and delay the acknowledgement of all later ones. */
static size_t record_limit_bytes(const struct map *m)
{
    if (journal_is_full(m->journal))
        return LSM_FULL_WRITE_BYTES;
    return journal_is_on_ssd(m->journal) ? JOURNAL_LARGE_BYTES - 1 : JOURNAL_PAYLOAD_MAX;
}

static struct lsm_record *record_with_room(struct map *m, size_t bytes)
{
    struct lsm_record *r = TAILQ_LAST(&m->log.pending, lsm_record_list);
    size_t limit = record_limit_bytes(m);

    if (r != NULL && !r->is_sent && LSM_RECORD_HEADER_BYTES + r->changes.n + bytes <= limit)
        return r;
    r = calloc(1, sizeof *r);
    if (r == NULL)
        return NULL;
    r->map = m;
    r->number = ++m->log.last;
    r->created_ms = loop_now_ms(m->loop);
    TAILQ_INSERT_TAIL(&m->log.pending, r, link);
    return r;
}

uint64_t lsm_log_add(struct map *m)
{
    const struct lsm_attempt *a = &m->attempt;
    struct lsm_record *r = record_with_room(m, a->changes.n);

    if (r != NULL)
        lsm_buffer_add(&r->changes, bytes_of(a->changes.p, a->changes.n));
    if (r != NULL && a->sizes.n > 0)
        lsm_buffer_add(&r->sizes, bytes_of(a->sizes.p, a->sizes.n));
    if (r == NULL || r->changes.has_failed || r->sizes.has_failed) {
        lsm_succeeded(m, DFS_ENOMEM);
        return 0;
    }
    m->log.pending_bytes += a->changes.n;
    return r->number;
}

void lsm_log_step(struct map *m)
{
    for (struct lsm_record *r = TAILQ_FIRST(&m->log.pending); r != NULL && m->state != MAP_ENDING; r = TAILQ_NEXT(r, link)) {
        if (r->is_sent)
            continue;
        if (!journal_can_append(m->journal, (uint32_t)(sizeof r->header + r->changes.n)))
            return;
        lsm_record_header(r->header, m->tree.version, m->tree.unique);
        r->pieces[0] = bytes_of(r->header, sizeof r->header);
        r->pieces[1] = bytes_of(r->changes.p, r->changes.n);
        r->write = (struct journal_write){.pieces = r->pieces, .piece_count = 2, .arg = r, .done = on_acknowledged};
        r->is_sent = lsm_succeeded(m, journal_append(m->journal, &r->write));
    }
}

void lsm_log_stop(struct map *m)
{
    for (struct lsm_record *r = TAILQ_FIRST(&m->log.pending), *next; r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        free_record(&m->log, r);
    }
    free(m->log.retirements);
}
