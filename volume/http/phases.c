/* Records where a request spends its time, so that the log and the metrics can say why it was slow.
 *
 * The handlers add each wait to the request's notes, which are allocated on first use. When a request has taken -slowMs or longer,
 * phases_report_slow() counts it under its data directory and its longest phase. Time that no phase explains is PHASE_REST. */
#include "volume/http/phases.h"

#include <inttypes.h>
#include <stdio.h>

#include "net/http/access_log.h"
#include "net/http/http_timing.h"
#include "net/sys/clock.h"
#include "net/text/jsonw.h"
#include "volume/http/handlers.h"

#define LOG_EVERY_MS 100u

static const char *const names[PHASES] = {"limit", "receive", "pacing", "queue", "read", "write", "flush", "replicas", "rest"};

/* ---- a request ---- */

struct request_notes *request_notes_of(struct http_req *r)
{
    if (r->notes == NULL)
        r->notes = http_req_alloc(r, sizeof(struct request_notes));
    return r->notes;
}

/* Returns the part of ns that the recorded phases do not account for. */
static uint64_t unexplained_ns(const struct request_notes *p, uint64_t ns)
{
    for (enum phase i = 0; i < PHASES; i++)
        ns -= min_u64(ns, p->ns[i]);
    return ns;
}

void phases_add(struct http_req *r, enum phase phase, uint64_t ns)
{
    struct request_notes *p = request_notes_of(r);

    if (p != NULL)
        p->ns[phase] += ns;
}

void phases_add_disk(struct http_req *r, struct disk_waits *waits)
{
    struct request_notes *p = waits->queue_ns != 0 ? request_notes_of(r) : NULL;

    if (p == NULL)
        return;
    p->slot = waits->dir_index + 1;
    p->read_cost += waits->read_cost;
    p->ns[PHASE_QUEUE] += waits->queue_ns;
    p->ns[PHASE_READ] += waits->read_ns;
    p->ns[PHASE_WRITE] += waits->write_ns;
    p->ns[PHASE_FLUSH] += waits->flush_ns;
    *waits = (struct disk_waits){0};
}

void phases_received(struct http_req *r, uint64_t now_ns)
{
    struct request_notes *p = request_notes_of(r);

    if (p != NULL)
        p->ns[PHASE_RECEIVE] += unexplained_ns(p, now_ns - r->start_ns);
}

void phases_add_replicas(struct http_req *r, uint64_t ns, const char *last_peer)
{
    struct request_notes *p = request_notes_of(r);

    if (p == NULL)
        return;
    p->ns[PHASE_REPLICAS] += ns;
    p->last_peer = http_timing_is_wanted(r) ? vs_keep(r, bytes_str(last_peer)).p : NULL;
}

void phases_reply(struct http_req *r)
{
    static const struct request_notes none;
    const struct request_notes *p = r->notes != NULL ? r->notes : &none;

    if (!http_timing_is_wanted(r))
        return;
    struct http_timing t = {
        .disk_us = (p->ns[PHASE_PACING] + p->ns[PHASE_READ] + p->ns[PHASE_WRITE] + p->ns[PHASE_FLUSH]) / 1000,
        .replicas_us = p->ns[PHASE_REPLICAS] / 1000,
    };

    snprintf(t.peer, sizeof t.peer, "%s", p->last_peer != NULL ? p->last_peer : "");
    http_timing_reply(r, &t, p->ns[PHASE_LIMIT] + p->ns[PHASE_PACING]);
}

static struct location_info dir_of(struct data_path *s, uint32_t slot)
{
    struct location_info location = {.dir_as_given = ""};

    if (slot > 0)
        store_location_info(s->store, slot - 1, &location);
    return location;
}

/* Logs a slow request with its phases. A file is named without its cookie, which would let the log's readers fetch it. */
static void log_slow(struct http_req *r, const struct request_notes *p, uint64_t took_ns, uint64_t more)
{
    struct text_buffer t = {0};
    struct bytes id = http_req_id(r);
    const char *between = ":";
    struct fid_path path;
    char shown[100];

    http_logged_path(r->head.path, shown, sizeof shown);
    if (fid_parse_path(r->head.path, &path) == 0)
        text_printf(&t, "%" PRIu32 ",%" PRIx64, path.fid.volume_id, path.fid.key);
    else
        text_printf(&t, "%s", shown);
    text_printf(&t, " from %s, status %d, took %" PRIu64 " ms", http_req_peer(r), http_logged_status(r), took_ns / NS_PER_MS);
    for (enum phase i = 0; i < PHASES; i++) {
        if (p->ns[i] < NS_PER_MS)
            continue;
        text_printf(&t, "%s %s %" PRIu64, between, names[i], p->ns[i] / NS_PER_MS);
        between = ",";
    }
    if (p->slot > 0)
        text_printf(&t, "; directory '%s'", dir_of(vs_of(r), p->slot).dir_as_given);
    if (more > 0)
        text_printf(&t, " (%" PRIu64 " more not shown)", more);
    if (!t.failed)
        log_info("slow request %.*s: %.*s %s", BYTES_SHOWN(id, 128), BYTES_SHOWN(r->head.method_text, 16), t.data);
    text_release(&t);
}

void phases_report_slow(struct http_req *r, uint64_t took_ns)
{
    struct request_notes p = r->notes != NULL ? *(struct request_notes *)r->notes : (struct request_notes){.slot = 0};
    struct slow_requests *slow = &vs_of(r)->slow;
    enum phase longest = PHASE_REST;
    uint64_t more;

    p.ns[PHASE_REST] = unexplained_ns(&p, took_ns);
    for (enum phase i = 0; i < PHASES; i++)
        if (p.ns[i] > p.ns[longest])
            longest = i;
    atomic_fetch_add_explicit(&slow->count[p.slot][longest], 1, memory_order_relaxed);
    if (log_every(&slow->gates[longest], LOG_EVERY_MS, &more))
        log_slow(r, &p, took_ns, more);
}

/* ---- status and metrics ---- */

static void put_times(struct jsonw *w, const char *key, const struct metric_histogram *h)
{
    uint64_t count = metric_observed(h), mean_us = count > 0 ? metric_observed_ns(h) / count / 1000 : 0;

    jsonw_put_object(w, key);
    jsonw_put_u64(w, "Count", count);
    jsonw_put_double(w, "MeanMs", (double)mean_us / 1000);
    jsonw_put_double(w, "P99Ms", (double)metric_quantile_ns(h, 0.99) / NS_PER_MS);
    jsonw_object_end(w);
}

void phases_status(struct data_path *s, struct jsonw *w)
{
    jsonw_put_array(w, "Folders");
    for (uint32_t i = 0; i < store_location_count(s->store); i++) {
        struct location_info location;

        store_location_info(s->store, i, &location);
        if (location.flush_seconds == NULL)
            continue;
        jsonw_object(w);
        jsonw_put_str(w, "Dir", location.dir_as_given);
        put_times(w, "Flushes", location.flush_seconds);
        put_times(w, "Reads", location.read_seconds);
        put_times(w, "Queue", location.queue_seconds);
        jsonw_put_object(w, "SlowRequests");
        for (enum phase k = 0; k < PHASES; k++)
            jsonw_put_u64(w, names[k], atomic_load(&s->slow.count[i + 1][k]));
        jsonw_object_end(w);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

void phases_metrics(struct data_path *s, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, "dfs_volume_slow_requests_total",
                                           "Requests slower than -slowMs, by directory and by their longest phase.");

    for (uint32_t slot = 0; slot <= store_location_count(s->store); slot++) {
        struct location_info dir = dir_of(s, slot);

        for (enum phase k = 0; k < PHASES && location_is_listed(&dir); k++)
            metric_put(f, LABELS("name", dir.dir_as_given, "phase", names[k]), atomic_load(&s->slow.count[slot][k]));
    }
}
