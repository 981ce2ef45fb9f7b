/* Responds to a request for a list of ranges (net/range_list.h), with those that this server can serve by itself.  It neither
 * proxies, nor waits for anything but its disks, because the client asks again singly for each range that it did not get.
 * A gateway in this process hands over a *local list* instead, without a request (net/local_store.h). */
#include "volume/read/range_list_read.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/health/request_results.h"
#include "net/keyring.h"
#include "net/load/tenant.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"
#include "volume/engine/read/listed_reads.h"
#include "volume/engine/store_tenants.h"
#include "volume/http/disk_wait.h"
#include "volume/http/handlers.h"
#include "volume/http/phases.h"
#include "volume/http/request_tenant.h"
#include "volume/read/read_eligibility.h"

struct list_op {
    struct listed_reads reads;
    struct vs_loop *l;
    const char *tenant; /* for which the reads are counted, or NULL */
    uint32_t bytes;

    /* for a request */
    struct http_req *r;
    struct disk_wait wait;

    /* for a local list */
    struct local_list *local; /* NULL once the gateway was told of a timeout */
    struct loop_timer silence;
    struct loop_msg cached;
    uint64_t start_ns, looked_ms;
    uint32_t silent_ms;
    char tenant_text[TENANT_NAME_MAX];

    char body[];
};

/* No lists are offered where clients get access by tokens, because a token covers only one record. */
bool range_list_is_offered(const struct needle_read *read)
{
    return (keyring_enforced() || !tokens_needed(TOKEN_READ)) && listed_reads_suit(read);
}

static struct list_op *op_new(struct vs_loop *l, const char *tenant, const struct range_list *list)
{
    struct list_op *op = malloc(sizeof *op + list->bytes);
    uint64_t id = tenant != NULL ? tenant_id(tenant) : 0;

    if (op == NULL)
        return NULL;
    *op = (struct list_op){.reads.count = list->count, .l = l, .tenant = tenant};
    for (uint32_t i = 0; i < list->count; i++) {
        const struct listed_range *range = &list->ranges[i];
        struct listed_read *to = &op->reads.v[i];

        to->read.store = l->data->store;
        to->read.loop = l->loop;
        to->read.fid = range->fid;
        to->read.tenant = id;
        to->read.range = (struct needle_range){range->first, range->bytes};
        to->out = op->body + op->bytes;
        to->rc = read_eligible_at_once(l->data->sets, range->fid.volume_id) ? 0 : DFS_EUNAVAILABLE;
        op->bytes += range->bytes;
    }
    return op;
}

/* Counts a range that has ended, and returns whether it is served.  No byte of any other may reach the client. */
static bool settle(struct list_op *op, struct listed_read *range)
{
    const struct needle_read *read = &range->read;
    struct data_path *s = op->l->data;
    bool is_served = range->rc == 0;
    struct tenant_counts counts = {.reads = 1,
                                   .read_bytes = is_served ? read->range.bytes : 0,
                                   .disk_cost = read->waits.read_cost,
                                   .wait_us = read->waits.queue_ns / 1000};

    if (!is_served)
        memset(range->out, 0, read->range.bytes);
    metric_add(is_served ? &s->metrics.listed_ranges_served : &s->metrics.listed_ranges_declined, 1);
    store_count_load(s->store, read->fid.volume_id, op->tenant, &counts, loop_now_ms(op->l->loop));
    return is_served;
}

/* Returns a bit for each range that is served. */
static uint32_t settle_all(struct list_op *op)
{
    uint32_t served = 0;

    for (uint32_t i = 0; i < op->reads.count; i++)
        served |= (uint32_t)settle(op, &op->reads.v[i]) << i;
    return served;
}

/* ---- requests ---- */

static void respond(struct list_op *op)
{
    struct http_req *r = op->r;
    struct in_flight *downloads = &vs_of(r)->downloads;
    uint32_t served = settle_all(op);

    request_tenant_skip_count(r);
    for (uint32_t i = 0; i < op->reads.count; i++)
        phases_add_disk(r, &op->reads.v[i].read.waits);
    if (!r->dead) {
        http_reply_begin(r, 200);
        http_reply_own_header(r, BYTES_LIT("Content-Type"), BYTES_LIT("application/octet-stream"));
        http_reply_headerf(r, RANGE_LIST_SERVED_HEADER, "%" PRIu32, served);
        http_reply_bytes(r, bytes_of(op->body, op->bytes));
    }
    in_flight_give(downloads, op->bytes);
    free(op);
}

static void on_read(struct listed_reads *reads)
{
    struct list_op *op = CONTAINER_OF(reads, struct list_op, reads);
    struct http_req *r = op->r;

    disk_wait_stop(&op->wait);
    respond(op);
    http_req_drop(r);
}

static bool is_moving(struct disk_wait *w, uint64_t since_ms)
{
    return listed_reads_are_moving(&CONTAINER_OF(w, struct list_op, wait)->reads, since_ms);
}

static void drop(struct disk_wait *w)
{
    listed_reads_cancel(&CONTAINER_OF(w, struct list_op, wait)->reads);
}

void range_list_request(struct http_req *r)
{
    static const struct disk_wait_ops wait_ops = {is_moving, drop};
    struct data_path *s = vs_of(r);
    struct range_list list;

    if (range_list_parse(r->head.query, &list) != 0) {
        vs_reply_error(r, 400, "a list must have 1 to %u ranges of the form FID:FIRST:BYTES, with at most %u bytes in all",
                       RANGE_LIST_MAX, RANGE_LIST_BYTES_MAX);
        return;
    }
    struct list_op *op = op_new(vs_loop_of(r), request_tenant(r), &list);

    if (op == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return;
    }
    if (!in_flight_try(&s->downloads, op->bytes)) { /* decline all: the client's single reads can wait for the download limit */
        server_metrics_event(&s->metrics, EVENT_DOWNLOAD_LIMIT);
        metric_add(&s->metrics.listed_ranges_declined, list.count);
        free(op);
        http_reply_empty(r, 204);
        return;
    }
    op->reads.done = on_read;
    op->r = r;
    metric_add(&s->metrics.range_lists, 1);
    if (listed_reads_start(&op->reads) != DFS_EAGAIN) {
        respond(op);
        return;
    }
    http_req_hold(r);
    disk_wait_start(&op->wait, r, &wait_ops);
}

/* ---- local lists ---- */

/* Gives the result to the gateway, if that still waits, and counts the list in the metrics like a GET request. */
static void end_local(struct listed_reads *reads)
{
    struct list_op *op = CONTAINER_OF(reads, struct list_op, reads);
    struct data_path *s = op->l->data;
    uint64_t took_ns = clock_mono_ns() - op->start_ns;
    uint32_t served = settle_all(op);

    loop_timer_release(&op->silence);
    server_metrics_request(&s->metrics, HTTP_GET, 200, took_ns);
    server_metrics_file_ended(&s->metrics, HTTP_GET, 200);
    request_results_close(s->results, REQUEST_READ);
    if (op->local != NULL) {
        request_results_succeed(s->results, REQUEST_READ);
        request_results_add_bytes(s->results, op->bytes, 0);
        metric_add(&s->metrics.bytes_out, op->bytes);
        op->local->done(op->local, 0, served, bytes_of(op->body, op->bytes));
    } else {
        request_results_abandon(s->results, REQUEST_READ, took_ns / NS_PER_MS);
    }
    in_flight_give(&s->downloads, op->bytes);
    free(op);
}

static void on_cached(struct loop_msg *msg)
{
    end_local(&CONTAINER_OF(msg, struct list_op, cached)->reads);
}

static void plan_look(struct list_op *op)
{
    op->looked_ms = loop_now_ms(op->l->loop);
    loop_timer_set(&op->silence, DISK_WAIT_LOOK_MS);
}

/* Checks whether the disks have made progress, and ends the list with a timeout if they have long made none.  So a busy disk keeps
 * the gateway waiting, and one that hangs sends it to another replica.  Time in which this loop did not run does not count. */
static void on_look(void *arg)
{
    struct list_op *op = arg;
    struct local_list *list = op->local;

    op->silent_ms = listed_reads_are_moving(&op->reads, op->looked_ms) ? 0 : op->silent_ms + DISK_WAIT_LOOK_MS;
    if (op->silent_ms < list->silence_ms + cpu_shortage_grace_ms()) {
        plan_look(op);
        return;
    }
    op->local = NULL;
    listed_reads_cancel(&op->reads);
    list->done(list, DFS_ETIMEOUT, 0, BYTES_NONE);
}

/* Declines the list while the server stops or its downloads are at their limit.  The gateway then sends a request. */
bool range_list_read_locally(struct vs_loop *l, struct local_list *list)
{
    struct data_path *s = l->data;
    const char *tenant = list->tenant != NULL && tenant_is_of_gateway(bytes_str(list->tenant)) ? list->tenant : NULL;
    struct list_op *op = atomic_load(&s->node->stopping) ? NULL : op_new(l, tenant, list->ranges);

    if (op == NULL || !in_flight_try(&s->downloads, op->bytes)) {
        free(op);
        return false;
    }
    if (tenant != NULL)
        op->tenant = memcpy(op->tenant_text, tenant, strlen(tenant) + 1);
    op->reads.done = end_local;
    op->local = list;
    op->start_ns = clock_mono_ns();
    metric_add(&s->metrics.range_lists, 1);
    metric_add(&s->metrics.local_lists, 1);
    server_metrics_file_begun(&s->metrics, HTTP_GET);
    request_results_open(s->results, REQUEST_READ);
    if (listed_reads_start(&op->reads) == DFS_EAGAIN) {
        loop_timer_init(&op->silence, l->loop, on_look, op);
        plan_look(op);
    } else {
        op->cached.run = on_cached;
        loop_post(l->loop, &op->cached);
    }
    return true;
}
