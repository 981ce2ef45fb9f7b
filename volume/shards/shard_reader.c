/* Decides which shards a read fetches, and reconstructs a range from k others.
 *
 * A read is a job, which goes through the parts of its range in turn. A part lies within one shard, the wanted shard. advance() is
 * called after every event, and starts whatever fetches are needed then. Each shard is asked at most once for a part. */
#include "volume/shards/shard_reader.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "needle/check.h"
#include "needle/erasure/code.h"
#include "needle/err.h"
#include "net/client/peer_health.h"
#include "net/wheel.h"
#include "volume/shards/range_fetch.h"

#define CONNECTIONS_PER_HOLDER 256u
/* A small response fits with its head. The rest of a larger one is received in place. */
#define FIRST_RECEIVE_BYTES    (RANGE_FETCH_MULTIPLEX_MAX + 1024u)

/* A shard that has failed is asked last for some time. Then one read tries it. That costs more if its holder is silent. */
#define AVOID_FAILED_MS 1000u
#define AVOID_SILENT_MS 5000u

/* The masks have bit i for shard i. */
struct job_part {
    struct shard_range range;
    uint32_t unasked, running, received, corrupt;
    uint32_t silent; /* among the running ones */
    int wanted_rc;   /* how the fetch of the wanted shard has failed */
    bool lacks_memory;
    struct range_fetch *fetches[SHARD_LAYOUT_MAX]; /* of the running ones */
    uint8_t *data[SHARD_LAYOUT_MAX];               /* of the received ones */
};

struct shard_job {
    struct shard_reader *reader;
    struct shard_read *read;
    struct shard_layout layout;
    struct erasure_code code;
    struct job_part part;
    uint8_t *result;
    uint64_t result_bytes;   /* of the parts that are done */
    uint64_t reserved_bytes; /* for the part's reconstruction */
    bool waits;              /* for that reservation */
    uint64_t waits_since_ms;
    struct wheel_node timer;
    LIST_ENTRY(shard_job) link;
    TAILQ_ENTRY(shard_job) wait_link;
};

struct shard_reader {
    struct shard_reader_options o;
    struct http_client *http;
    bool stopped;
    LIST_HEAD(, shard_job) jobs;
    TAILQ_HEAD(, shard_job) waiting;
    uint64_t reserved_bytes;
    uint64_t progress_ms; /* when bytes last arrived for a slow reconstruction */
    uint32_t rotation; /* spreads reconstructions over the shards */
    struct loop_timer admit_timer;
    struct wheel wheel;
    struct buffer_cache buffers;
    struct peer_health health;
};

static void proceed(struct shard_job *j);

static uint32_t bit(uint32_t shard)
{
    return 1u << shard;
}

static uint32_t lowest(uint32_t mask)
{
    return (uint32_t)__builtin_ctz(mask);
}

static uint32_t count_of(uint32_t mask)
{
    return (uint32_t)__builtin_popcount(mask);
}

/* ---- shards that have failed recently ---- */

static uint64_t key_of(const struct shard_job *j, uint32_t shard)
{
    return peer_key_of_shard(j->layout.id, shard);
}

/* The pause does not grow, because a further try delays a read only until it asks other shards. */
static void avoid(struct shard_job *j, uint32_t shard, uint32_t ms)
{
    struct shard_reader *s = j->reader;

    peer_health_note_failure(&s->health, key_of(j, shard), (struct backoff){.first_ms = ms, .limit_ms = ms},
                             loop_now_ms(s->o.loop));
}

static bool is_avoided(const struct shard_job *j, uint32_t shard)
{
    return peer_health_is_avoided(&j->reader->health, key_of(j, shard), loop_now_ms(j->reader->o.loop));
}

/* ---- memory for reconstructions ---- */

static bool try_reserve(struct shard_job *j)
{
    struct shard_reader *s = j->reader;
    uint64_t bytes = j->part.range.bytes * j->code.data;

    if (s->reserved_bytes != 0 && s->reserved_bytes + bytes > s->o.memory_bytes)
        return false;
    s->reserved_bytes += bytes;
    j->reserved_bytes = bytes;
    return true;
}

/* False: the job waits for its turn. */
static bool reserve(struct shard_job *j)
{
    struct shard_reader *s = j->reader;

    if (j->reserved_bytes != 0 || (TAILQ_EMPTY(&s->waiting) && try_reserve(j)))
        return true;
    if (!j->waits) {
        TAILQ_INSERT_TAIL(&s->waiting, j, wait_link);
        j->waits = true;
        j->waits_since_ms = loop_now_ms(s->o.loop);
    }
    return false;
}

/* A job waits for as long as the reconstructions ahead of it make progress. */
static bool may_wait_on(const struct shard_job *j)
{
    const struct shard_reader *s = j->reader;

    return loop_now_ms(s->o.loop) < max_u64(j->waits_since_ms, s->progress_ms) + s->o.stall_ms;
}

static void unreserve(struct shard_job *j)
{
    struct shard_reader *s = j->reader;

    if (j->waits)
        TAILQ_REMOVE(&s->waiting, j, wait_link);
    s->reserved_bytes -= j->reserved_bytes;
    if ((j->waits || j->reserved_bytes != 0) && !TAILQ_EMPTY(&s->waiting))
        loop_timer_set(&s->admit_timer, 0);
    j->waits = false;
    j->reserved_bytes = 0;
}

static void admit_waiting(void *arg)
{
    struct shard_reader *s = arg;
    struct shard_job *j;

    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a job leaves the queue before it can end */
    while ((j = TAILQ_FIRST(&s->waiting)) != NULL && try_reserve(j)) {
        TAILQ_REMOVE(&s->waiting, j, wait_link);
        j->waits = false;
        proceed(j);
    }
}

/* ---- fetches ---- */

static void note_failure(struct shard_job *j, uint32_t shard, int rc)
{
    if (shard == j->part.range.shard)
        j->part.wanted_rc = rc;
    if (rc == DFS_ENOMEM)
        j->part.lacks_memory = true;
    else if (rc == DFS_ECORRUPT)
        j->part.corrupt |= bit(shard);
    else
        avoid(j, shard, rc == DFS_ETIMEOUT ? AVOID_SILENT_MS : AVOID_FAILED_MS);
}

static void note_end(struct shard_job *j, uint32_t shard, int rc)
{
    j->part.running &= ~bit(shard);
    j->part.silent &= ~bit(shard);
    peer_health_note_success(&j->reader->health, key_of(j, shard)); /* a failure begins a new pause */
    if (rc != 0)
        note_failure(j, shard, rc);
}

static void on_fetched(void *arg, uint32_t shard, int rc, uint8_t *data)
{
    struct shard_job *j = arg;

    note_end(j, shard, rc);
    if (rc == 0) {
        j->part.received |= bit(shard);
        j->part.data[shard] = data;
    }
    proceed(j);
}

static void ask(struct shard_job *j, uint32_t shard)
{
    struct shard_reader *s = j->reader;
    struct job_part *p = &j->part;
    struct range_fetch_request q = {
        .loop = s->o.loop,
        .http = s->http,
        .cluster_key = s->o.cluster_key,
        .buffers = &s->buffers,
        .layout = &j->layout,
        .range = {shard, p->range.offset, p->range.bytes},
        .verified = (j->read->flags & SHARD_UNVERIFIED) == 0,
        .request = j->read->request,
        .done = on_fetched,
        .arg = j,
    };
    int rc = range_fetch_start(&q, &p->fetches[shard]);

    p->unasked &= ~bit(shard);
    if (rc != 0) {
        note_failure(j, shard, rc);
        return;
    }
    p->running |= bit(shard);
    if (peer_health_has_failed(&s->health, key_of(j, shard))) /* other reads keep away until this one knows more */
        avoid(j, shard, AVOID_FAILED_MS);
}

/* Asks other shards until k of them have responded or are expected to. Returns false if there are too few. */
static bool ask_others(struct shard_job *j)
{
    struct job_part *p = &j->part;
    uint32_t others = ~bit(p->range.shard), shards = erasure_code_shards(j->code), first = j->reader->rotation++ % shards;

    for (uint32_t i = 0; i < 3 * shards; i++) { /* the first round has only near shards, and only the third has avoided ones */
        uint32_t shard = (first + i) % shards;
        if (count_of((p->received | (p->running & ~p->silent)) & others) >= j->code.data)
            return true;
        if (i < shards && (j->layout.near & bit(shard)) == 0)
            continue;
        if ((p->unasked & others & bit(shard)) != 0 && (i >= 2 * shards || !is_avoided(j, shard)))
            ask(j, shard);
    }
    return count_of((p->received | (p->running & ~p->silent)) & others) >= j->code.data;
}

static void on_timer(struct wheel_node *node)
{
    struct shard_job *j = CONTAINER_OF(node, struct shard_job, timer);
    struct shard_reader *s = j->reader;
    struct job_part *p = &j->part;
    uint64_t now_ms = loop_now_ms(s->o.loop), next_ms = s->o.hedge_ms;

    for (uint32_t left = p->running; left != 0; left &= left - 1) {
        uint32_t shard = lowest(left);
        uint64_t heard_ms = range_fetch_heard_ms(p->fetches[shard]);
        uint64_t silence_ms = now_ms - range_fetch_excused_ms(p->fetches[shard]);

        if (j->reserved_bytes != 0 && range_fetch_has_data(p->fetches[shard]))
            s->progress_ms = max_u64(s->progress_ms, heard_ms);
        /* After a pause of this process, responses get one more period in which to be noticed. */
        if (now_ms - heard_ms >= s->o.stall_ms && (p->silent & bit(shard)) != 0) {
            range_fetch_cancel(p->fetches[shard]);
            note_end(j, shard, DFS_ETIMEOUT);
        } else if (silence_ms >= s->o.hedge_ms) {
            p->silent |= bit(shard);
        } else {
            next_ms = min_u64(next_ms, s->o.hedge_ms - silence_ms);
        }
    }
    wheel_set(&s->wheel, &j->timer, next_ms);
    proceed(j);
}

/* ---- parts ---- */

static struct shard_range locate(const struct shard_layout *layout, uint64_t offset)
{
    uint64_t inside = offset % layout->shard_bytes;
    return (struct shard_range){(uint32_t)min_u64(offset / layout->shard_bytes, layout->k), inside, layout->shard_bytes - inside};
}

/* DFS_ECORRUPT if the part is outside the shards, because ranges derive from stubs. */
static int begin_part(struct shard_job *j)
{
    struct shard_range range = j->read->range;
    uint32_t shards = erasure_code_shards(j->code);

    if (range.shard == SHARD_CONTENT) {
        uint64_t left = range.bytes - j->result_bytes;
        range = locate(&j->layout, range.offset + j->result_bytes);
        range.bytes = min_u64(range.bytes, left);
        shards = j->code.data;
    }
    if (range.shard >= shards || range.bytes == 0 || range.offset > j->layout.shard_bytes ||
        range.bytes > j->layout.shard_bytes - range.offset)
        return DFS_ECORRUPT;
    j->part = (struct job_part){.range = range, .unasked = erasure_all_mask(j->code)};
    if ((j->read->flags & SHARD_RECONSTRUCTED) != 0) {
        j->part.unasked &= ~bit(range.shard);
        j->part.corrupt = bit(range.shard);
    }
    wheel_set(&j->reader->wheel, &j->timer, j->reader->o.hedge_ms);
    return 0;
}

static void end_part(struct shard_job *j)
{
    struct job_part *p = &j->part;

    for (; p->running != 0; p->running &= p->running - 1)
        range_fetch_cancel(p->fetches[lowest(p->running)]);
    for (; p->received != 0; p->received &= p->received - 1)
        buffer_cache_put(&j->reader->buffers, p->data[lowest(p->received)], p->range.bytes);
    wheel_cancel(&j->reader->wheel, &j->timer);
    unreserve(j);
}

static int reconstruct(struct shard_job *j)
{
    struct job_part *p = &j->part;
    uint32_t wanted = p->range.shard;
    struct erasure_coder coder;

    p->data[wanted] = buffer_cache_get(&j->reader->buffers, p->range.bytes);
    if (p->data[wanted] == NULL)
        return DFS_ENOMEM;
    CHECK(erasure_coder_init(&coder, j->code, p->received, bit(wanted)) == 0);
    erasure_coder_run(&coder, p->data, p->range.bytes);
    p->received |= bit(wanted);
    metric_add(&j->reader->o.stats->reconstructed, 1);
    for (uint32_t left = p->silent; left != 0; left &= left - 1) {
        avoid(j, lowest(left), AVOID_SILENT_MS);
        metric_add(&j->reader->o.stats->hedged, 1);
    }
    return 0;
}

/* The part is corrupt only if the shards that could not be reached would not help either.  A rebuild cannot wait for those, which
 * may be lost as well, so for it k responses are enough. */
static int part_error(const struct shard_job *j)
{
    const struct job_part *p = &j->part;

    if (p->lacks_memory)
        return DFS_ENOMEM;
    if ((j->read->flags & SHARD_STORED) != 0)
        return p->wanted_rc == DFS_ECORRUPT || p->wanted_rc == DFS_ENOTFOUND ? p->wanted_rc : DFS_EUNAVAILABLE;
    if ((j->read->flags & SHARD_RECONSTRUCTED) != 0 && count_of((p->received | p->corrupt) & ~bit(p->range.shard)) >= j->code.data)
        return DFS_ECORRUPT;
    return (p->corrupt & bit(p->range.shard)) != 0 && count_of(p->corrupt) > j->code.parity ? DFS_ECORRUPT : DFS_EUNAVAILABLE;
}

/* Returns 0 once the wanted shard is among the received ones, and DFS_EAGAIN while the part waits. */
static int advance_part(struct shard_job *j)
{
    struct job_part *p = &j->part;
    uint32_t wanted = p->range.shard;
    bool may_reconstruct = (j->read->flags & SHARD_STORED) == 0;

    if ((p->received & bit(wanted)) != 0)
        return 0;
    if (count_of(p->received) >= j->code.data)
        return reconstruct(j);
    if ((p->unasked & bit(wanted)) != 0 && !(may_reconstruct && is_avoided(j, wanted)))
        ask(j, wanted);
    if (may_reconstruct && (p->running & ~p->silent & bit(wanted)) == 0) {
        if (!reserve(j))
            return p->running != 0 || may_wait_on(j) ? DFS_EAGAIN : DFS_EUNAVAILABLE;
        if (!ask_others(j) && (p->unasked & bit(wanted)) != 0)
            ask(j, wanted);
    }
    return p->running != 0 ? DFS_EAGAIN : part_error(j);
}

/* A read of one part needs no copy. */
static int keep_part(struct shard_job *j)
{
    struct job_part *p = &j->part;
    uint8_t **data = &p->data[p->range.shard];

    if (p->range.bytes == j->read->range.bytes) {
        j->result = *data;
        *data = NULL;
    } else if (j->result != NULL || (j->result = malloc(j->read->range.bytes)) != NULL) {
        memcpy(j->result + j->result_bytes, *data, p->range.bytes);
    } else {
        return DFS_ENOMEM;
    }
    j->result_bytes += p->range.bytes;
    return 0;
}

/* ---- jobs ---- */

/* Returns 0 once the result is complete, and DFS_EAGAIN while the job waits. */
static int advance(struct shard_job *j)
{
    int rc;

    while ((rc = advance_part(j)) == 0 && (rc = keep_part(j)) == 0 && j->result_bytes < j->read->range.bytes) {
        end_part(j);
        rc = begin_part(j);
        if (rc != 0)
            break;
    }
    if (rc != 0 && rc != DFS_EAGAIN)
        metric_add(&j->reader->o.stats->failed, 1);
    return rc;
}

static void job_free(struct shard_job *j)
{
    end_part(j);
    LIST_REMOVE(j, link);
    j->read->job = NULL;
    free(j->result);
    free(j);
}

static void job_finish(struct shard_job *j, int rc)
{
    struct shard_read *r = j->read;

    if (rc == 0) {
        r->data = j->result;
        j->result = NULL;
    }
    job_free(j);
    r->done(r, rc);
}

static void proceed(struct shard_job *j)
{
    int rc = advance(j);

    if (rc != DFS_EAGAIN)
        job_finish(j, rc);
}

int shard_read_start(struct shard_reader *s, const struct shard_layout *layout, struct shard_read *r)
{
    struct erasure_code code;

    CHECK(r->range.bytes > 0 && r->range.bytes <= SHARD_READ_MAX);
    shard_read_release(r);
    if (s->stopped)
        return DFS_ECANCELLED;
    if (erasure_code_make(layout->k, layout->m, &code) != 0 || layout->shard_bytes == 0)
        return DFS_EUNAVAILABLE;
    struct shard_job *j = malloc(sizeof *j);
    if (j == NULL)
        return DFS_ENOMEM;
    *j = (struct shard_job){.reader = s, .read = r, .layout = *layout, .code = code, .timer.fn = on_timer};
    LIST_INSERT_HEAD(&s->jobs, j, link);
    r->job = j;
    int rc = begin_part(j);
    if (rc == 0)
        rc = advance(j);
    CHECK(rc != 0); /* no fetch ends inside its start */
    if (rc == DFS_EAGAIN)
        return 0;
    job_free(j);
    return rc;
}

void shard_read_release(struct shard_read *r)
{
    if (r->job != NULL)
        job_free(r->job);
    free(r->data);
    r->data = NULL;
}

/* ---- the reader ---- */

int shard_reader_new(const struct shard_reader_options *o, struct shard_reader **out)
{
    struct shard_reader *s = calloc(1, sizeof *s);
    struct http_client_options co;

    if (s == NULL)
        return DFS_ENOMEM;
    http_client_options_init(&co);
    co.loop = o->loop;
    co.max_per_address = CONNECTIONS_PER_HOLDER;
    co.read_bytes = FIRST_RECEIVE_BYTES;
    int rc = http_client_new(&co, &s->http);
    if (rc != 0) {
        free(s);
        return rc;
    }
    s->o = *o;
    TAILQ_INIT(&s->waiting);
    loop_timer_init(&s->admit_timer, o->loop, admit_waiting, s);
    wheel_init(&s->wheel, o->loop);
    buffer_cache_init(&s->buffers, o->loop, o->memory_bytes);
    *out = s;
    return 0;
}

void shard_reader_stop(struct shard_reader *s)
{
    if (s == NULL)
        return;
    s->stopped = true;
    while (!LIST_EMPTY(&s->jobs))
        job_finish(LIST_FIRST(&s->jobs), DFS_ECANCELLED); /* NOLINT(clang-analyzer-unix.Malloc): it leaves the list first */
    http_client_stop(s->http);
}

void shard_reader_free(struct shard_reader *s)
{
    if (s == NULL)
        return;
    shard_reader_stop(s);
    http_client_free(s->http);
    buffer_cache_release(&s->buffers);
    wheel_release(&s->wheel);
    loop_timer_release(&s->admit_timer);
    free(s);
}

struct http_client *shard_reader_http(struct shard_reader *s)
{
    return s->http;
}
