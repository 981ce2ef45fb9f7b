/* Fetches records from a peer in steps of adaptive size, and reassembles records that span several responses.
 *
 * On a long link several steps are under way.  Each is planned as if the earlier ones got all that they have asked for.  That fails
 * if a record has changed, or the peer's budget allows less.  A step is therefore used only if it begins where the last response
 * has ended.  One that begins earlier is dropped, and a further step fills the gap before one that begins later. */
#include "volume/repair/fetch.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "needle/check.h"
#include "needle/err.h"
#include "volume/base/budget.h"
#include "volume/sets/near_peers.h"

#define STEP_BYTES_MIN (128u << 10)
#define STEPS_MAX      6u    /* under way; each takes a thread of the peer, and up to WIRE_RECORD_BYTES_MAX on both sides */
#define SLOW_STEP_MS   1000u /* such a step has waited in a queue, which further steps would only lengthen */

/* A byte of the record of a wanted entry. */
struct position {
    uint32_t index;
    uint64_t offset;
};

struct step {
    TAILQ_ENTRY(step) link;
    struct position from, to;
    DfsPb__PeerRequest request;
    struct pair_call call;
};

struct fetch {
    struct pair *pair;
    const struct replica_entry *wanted;
    uint64_t *keys; /* of those */
    uint32_t count, next;
    uint64_t now_s;
    fetch_fn *got;
    void *arg;
    TAILQ_HEAD(step_list, step) steps; /* under way, in the order of their positions */
    uint32_t step_count;
    struct replica_entry *rows; /* the entries of the last response */
    char *large;                /* the pieces of a large record received so far */
    size_t large_bytes;
    struct replica_entry large_row;
};

/* ---- requests ---- */

static bool is_before(struct position a, struct position b)
{
    return a.index != b.index ? a.index < b.index : a.offset < b.offset;
}

static struct position first_missing(const struct fetch *f)
{
    return (struct position){f->next, f->large_bytes};
}

static uint64_t wanted_bytes(const struct fetch *f, uint32_t index)
{
    return needle_record_bytes(f->pair->version, f->wanted[index].size);
}

/* Where the peer will end a response of at most `room` bytes.  It sends either whole records, or a piece of one. */
static struct position end_of_step(const struct fetch *f, struct position from, struct position limit, uint64_t room)
{
    uint64_t bytes = wanted_bytes(f, from.index);
    struct position to = {from.index + 1, 0};

    if (from.offset + room < bytes)
        return (struct position){from.index, from.offset + room};
    while (from.offset == 0 && to.index < limit.index && bytes < STEP_BYTES_MIN + f->pair->step_more_bytes) {
        bytes += wanted_bytes(f, to.index);
        if (bytes > room)
            break;
        to.index++;
    }
    return to;
}

/* Starts a step that ends before the step `following`, which may be NULL. */
static int start_step(struct fetch *f, struct position from, struct step *following)
{
    struct position limit = following != NULL ? following->from : (struct position){f->count, 0};
    uint32_t room = repair_step_bytes(f->pair->repairer, f->pair->dir_index);
    struct step *s = malloc(sizeof *s);

    CHECK(is_before(from, limit) && f->step_count < STEPS_MAX);
    if (s == NULL)
        return DFS_ENOMEM;
    if (limit.index == from.index)
        room = (uint32_t)min_u64(room, limit.offset - from.offset);
    *s = (struct step){.from = from, .to = end_of_step(f, from, limit, room), .request = DFS_PB__PEER_REQUEST__INIT};
    s->request.keys = f->keys + from.index;
    s->request.n_keys = max_u64(s->to.index - from.index, 1);
    s->request.offset = from.offset;
    s->request.bytes_max = room;
    s->request.now_s = f->now_s;
    s->request.more = f->pair->walking;
    s->request.salvages = f->pair->salvages;
    if (following != NULL)
        TAILQ_INSERT_BEFORE(following, s, link);
    else
        TAILQ_INSERT_TAIL(&f->steps, s, link);
    f->step_count++;
    return pair_call_begin(f->pair, PEER_SERVICE "Fetch", &s->request, PAIR_CALL_MS, &s->call);
}

static struct step *take_first_step(struct fetch *f)
{
    struct step *s = TAILQ_FIRST(&f->steps);

    TAILQ_REMOVE(&f->steps, s, link);
    f->step_count--;
    return s;
}

static void step_free(struct step *s)
{
    pair_call_end(&s->call);
    free(s);
}

/* Afterwards the first step begins with the first missing byte, if there is one. */
static int start_steps(struct fetch *f)
{
    struct position missing = first_missing(f);
    int rc = 0;

    while (f->step_count > 0 && is_before(TAILQ_FIRST(&f->steps)->from, missing))
        step_free(take_first_step(f));
    if (f->step_count > 0 && is_before(missing, TAILQ_FIRST(&f->steps)->from))
        rc = start_step(f, missing, TAILQ_FIRST(&f->steps));
    while (rc == 0 && f->step_count <= f->pair->more_steps) {
        struct position from = f->step_count > 0 ? TAILQ_LAST(&f->steps, step_list)->to : missing;

        if (from.index == f->count)
            break;
        rc = start_step(f, from, NULL);
    }
    return rc;
}

/* ---- responses ---- */

/* The buffer grows with the bytes received, not with the size that the peer claims. */
static int add_piece(struct fetch *f, struct bytes piece)
{
    if (f->large_bytes > 0 && (f->rows[0].hash != f->large_row.hash || f->rows[0].size != f->large_row.size))
        return pair_fail(f->pair, DFS_EAGAIN, "a file was overwritten while it was being fetched");

    char *grown = realloc(f->large, f->large_bytes + piece.n);
    if (grown == NULL)
        return DFS_ENOMEM;
    memcpy(grown + f->large_bytes, piece.p, piece.n);
    f->large = grown;
    f->large_bytes += piece.n;
    f->large_row = f->rows[0];
    return 0;
}

/* Sets *count to the number of entries whose records this response completes. */
static int read_response(struct fetch *f, const struct step *s, const DfsPb__PeerResponse *response, uint32_t *count,
                         struct bytes *records)
{
    *records = bytes_of(response->records.data, response->records.len);
    if (wire_rows_of_keys(&s->request, response, f->rows, count) != 0)
        return pair_bad_response(f->pair);

    f->pair->shards_offline |= response->shards_offline;
    enum wire_records are = wire_records_are(f->pair->version, f->rows, *count, f->large_bytes, records->n);
    if (are == RECORDS_WRONG)
        return pair_bad_response(f->pair);
    if (are == RECORDS_PIECE) {
        int rc = add_piece(f, *records);

        if (rc != 0 || f->large_bytes < needle_record_bytes(f->pair->version, f->large_row.size)) {
            *count = 0;
            return rc;
        }
        *records = bytes_of(f->large, f->large_bytes);
    }
    f->large_bytes = 0;
    f->next += *count;
    return 0;
}

/* Steps are small, because they delay clients on both servers. They grow if flushes or round trips would limit the rate. */
static void adapt_step(struct pair *p)
{
    if (budget_goes_unused(p->repairer->deps.budget, p->dir_index))
        p->step_more_bytes = min_u64(p->step_more_bytes + (STEP_BYTES_MIN + p->step_more_bytes) / 4, WIRE_RECORD_BYTES_MAX);
    else
        p->step_more_bytes -= p->step_more_bytes / 16;
}

/* On a short link, further steps would only make the peer's disk seek. */
static void adapt_step_count(struct fetch *f, const struct step *ended)
{
    struct pair *p = f->pair;

    if (p->has_responded_quickly || ended->call.took_ms >= SLOW_STEP_MS || is_before(first_missing(f), ended->to))
        p->more_steps /= 2;
    else if (p->more_steps + 1 < STEPS_MAX)
        p->more_steps++;
}

static int finish_step(struct fetch *f, struct step *s)
{
    const DfsPb__PeerResponse *response;
    struct bytes records;
    uint32_t count = 0;
    int rc = pair_call_wait(f->pair, &s->call, &response);

    if (rc == 0)
        rc = read_response(f, s, response, &count, &records);
    if (rc != 0)
        return rc;
    adapt_step_count(f, s);
    rc = start_steps(f);
    if (rc == 0 && count > 0)
        rc = f->got(f->arg, f->rows, count, records);
    adapt_step(f->pair);
    return rc == 0 ? pair_pace(f->pair, response->records.len) : rc;
}

static int run_steps(struct fetch *f)
{
    for (uint32_t i = 0; i < f->count; i++)
        f->keys[i] = f->wanted[i].key;
    TAILQ_INIT(&f->steps);
    int rc = start_steps(f);
    while (f->step_count > 0) {
        struct step *s = take_first_step(f);

        if (rc == 0)
            rc = finish_step(f, s);
        step_free(s);
    }
    CHECK(rc != 0 || f->next == f->count);
    return rc;
}

int fetch_records(struct pair *p, const struct replica_entry *wanted, uint32_t count, uint64_t now_s, fetch_fn *got, void *arg)
{
    struct fetch f = {.pair = p, .wanted = wanted, .count = count, .now_s = now_s, .got = got, .arg = arg};

    if (count == 0)
        return 0;
    f.keys = calloc(count, sizeof *f.keys);
    f.rows = calloc(count, sizeof *f.rows);
    int rc = f.keys == NULL || f.rows == NULL ? DFS_ENOMEM : run_steps(&f);
    free(f.keys);
    free(f.rows);
    free(f.large);
    return rc;
}

/* ---- fetching one intact record ---- */

bool fetch_is_intact(uint8_t version, const struct replica_entry *row, struct bytes record, struct needle *out)
{
    struct bytes data;

    return row->kind == ENTRY_LIVE && needle_decode(version, record, out, &data) == 0 && out->key == row->key &&
           out->body_bytes == row->size && needle_verify(out, data) == 0 && stamp_is_credible(out->append_at_ns);
}

struct search {
    uint8_t version;
    int (*use)(void *arg, struct bytes record);
    void *arg;
    bool used;
};

static int offer(void *arg, const struct replica_entry *rows, uint32_t count, struct bytes record)
{
    struct search *s = arg;
    struct needle n;

    s->used = count == 1 && fetch_is_intact(s->version, rows, record, &n) && s->use(s->arg, record) == 0;
    return 0;
}

int fetch_intact_record(struct pair *p, uint32_t but, uint64_t key, int (*use)(void *arg, struct bytes record), void *arg)
{
    struct search search = {.version = p->version, .use = use, .arg = arg};
    struct replica_entry wanted = {.key = key};
    struct pair other = *p;
    uint32_t peers[SET_MEMBERS_MAX];
    int outcome = DFS_ENOTFOUND;

    set_peers_near_first(&p->view, 0, peers);
    for (uint32_t i = 0; i < p->view.full && !search.used; i++) {
        if (peers[i] == but || p->view.peers[peers[i]]->is_legacy)
            continue;
        pair_with(&other, peers[i]);
        int rc = fetch_records(&other, &wanted, 1, 0, offer, &search);
        p->shards_offline |= other.shards_offline;
        if (rc != 0)
            outcome = pair_fail(p, rc, "%s", other.why);
    }
    return search.used ? 0 : outcome;
}

int repair_fetch_record(struct repairer *repairer, uint32_t volume_id, uint64_t key, int (*use)(void *arg, struct bytes record),
                        void *arg)
{
    struct pair p;
    int rc = pair_open(repairer, volume_id, &p);

    return rc == 0 ? fetch_intact_record(&p, SET_MEMBERS_MAX, key, use, arg) : rc;
}
