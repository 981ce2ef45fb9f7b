/* Fetches records from a peer in steps of adaptive size, and reassembles records that span several responses. */
#include "volume/repair/fetch.h"

#include <stdlib.h>

#include "needle/err.h"
#include "volume/base/budget.h"
#include "volume/sets/near_peers.h"

#define STEP_BYTES_MIN (128u << 10)

struct fetch {
    struct pair *pair;
    const struct replica_entry *wanted;
    uint32_t count, next;
    fetch_fn *got;
    void *arg;
    DfsPb__PeerRequest request; /* the last request */
    struct replica_entry *rows; /* the entries of the last response */
    char *large;                /* the pieces of a large record received so far */
    size_t large_bytes;
    struct replica_entry large_row;
};

static int ask_next(struct fetch *f, struct pair_call *call)
{
    DfsPb__PeerRequest *r = &f->request;
    uint64_t bytes = 0, step = STEP_BYTES_MIN + f->pair->step_more_bytes;

    r->bytes_max = repair_step_bytes(f->pair->repairer, f->pair->dir_index);
    r->offset = f->large_bytes;
    r->n_keys = 0;
    for (uint32_t i = f->next; i < f->count && bytes < min_u64(step, r->bytes_max); i++) {
        r->keys[r->n_keys++] = f->wanted[i].key;
        bytes += needle_record_bytes(f->pair->version, f->wanted[i].size);
    }
    return r->n_keys == 0 ? 0 : pair_call_begin(f->pair, PEER_SERVICE "Fetch", r, PAIR_CALL_MS, call);
}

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
static int read_response(struct fetch *f, const DfsPb__PeerResponse *response, uint32_t *count, struct bytes *records)
{
    *records = bytes_of(response->records.data, response->records.len);
    if (wire_rows_of_keys(&f->request, response, f->rows, count) != 0)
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

static int one_step(struct fetch *f, struct pair_call *call, struct pair_call *next)
{
    const DfsPb__PeerResponse *response;
    struct bytes records;
    uint32_t count = 0;
    int rc = pair_call_wait(f->pair, call, &response);

    if (rc == 0)
        rc = read_response(f, response, &count, &records);
    if (rc == 0)
        rc = ask_next(f, next);
    if (rc == 0 && count > 0)
        rc = f->got(f->arg, f->rows, count, records);
    adapt_step(f->pair);
    if (rc == 0)
        rc = pair_pace(f->pair, response->records.len);
    pair_call_end(call);
    return rc;
}

int fetch_records(struct pair *p, const struct replica_entry *wanted, uint32_t count, uint64_t now_s, fetch_fn *got, void *arg)
{
    struct fetch f = {.pair = p, .wanted = wanted, .count = count, .got = got, .arg = arg, .request = DFS_PB__PEER_REQUEST__INIT};
    struct pair_call calls[2] = {0};

    if (count == 0)
        return 0;
    f.request.now_s = now_s;
    f.request.more = p->walking;
    f.request.salvages = p->salvages;
    f.request.keys = calloc(count, sizeof *f.request.keys);
    f.rows = calloc(count, sizeof *f.rows);
    int rc = f.request.keys == NULL || f.rows == NULL ? DFS_ENOMEM : ask_next(&f, &calls[0]);
    for (unsigned turn = 0; rc == 0 && f.next < count; turn ^= 1)
        rc = one_step(&f, &calls[turn], &calls[turn ^ 1]);
    pair_call_end(&calls[0]);
    pair_call_end(&calls[1]);
    free(f.request.keys);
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

int repair_fetch_record(struct repairer *m, uint32_t volume_id, uint64_t key, int (*use)(void *arg, struct bytes record), void *arg)
{
    struct pair p;
    int rc = pair_open(m, volume_id, &p);

    return rc == 0 ? fetch_intact_record(&p, SET_MEMBERS_MAX, key, use, arg) : rc;
}
