/* Responds to a request for a list of ranges (net/range_list.h), with those that this server can serve by itself.  It neither
 * proxies, nor waits for anything but its disks, because the client asks again singly for each range that it did not get. */
#include "volume/read/range_list_read.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/keyring.h"
#include "volume/engine/read/listed_reads.h"
#include "volume/http/disk_wait.h"
#include "volume/http/handlers.h"
#include "volume/http/phases.h"
#include "volume/http/request_tenant.h"
#include "volume/read/read_eligibility.h"

struct list_op {
    struct listed_reads reads;
    struct http_req *r;
    struct disk_wait wait;
    uint32_t bytes;
    char body[];
};

/* No lists are offered where clients get access by tokens, because a token covers only one record. */
bool range_list_is_offered(const struct needle_read *read)
{
    return (keyring_enforced() || !tokens_needed(TOKEN_READ)) && listed_reads_suit(read);
}

/* Counts a range that has ended, and returns whether it is served.  No byte of any other may reach the client. */
static bool settle(struct list_op *op, struct listed_read *range)
{
    struct needle_read *read = &range->read;
    struct server_metrics *m = &vs_of(op->r)->metrics;
    bool is_served = range->rc == 0;

    if (!is_served)
        memset(range->out, 0, read->range.bytes);
    metric_add(is_served ? &m->listed_ranges_served : &m->listed_ranges_declined, 1);
    request_tenant_count_range(op->r, read->fid.volume_id, is_served ? read->range.bytes : 0, &read->waits);
    phases_add_disk(op->r, &read->waits);
    return is_served;
}

static void respond(struct list_op *op)
{
    struct http_req *r = op->r;
    struct in_flight *downloads = &vs_of(r)->downloads;
    uint32_t served = 0;

    for (uint32_t i = 0; i < op->reads.count; i++)
        served |= (uint32_t)settle(op, &op->reads.v[i]) << i;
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

static struct list_op *op_new(struct http_req *r, const struct range_list *list)
{
    struct data_path *s = vs_of(r);
    struct list_op *op = malloc(sizeof *op + list->bytes);
    uint64_t tenant = request_tenant_id(r);

    if (op == NULL)
        return NULL;
    *op = (struct list_op){.reads = {.done = on_read, .count = list->count}, .r = r};
    for (uint32_t i = 0; i < list->count; i++) {
        const struct listed_range *range = &list->ranges[i];
        struct listed_read *to = &op->reads.v[i];

        to->read.store = s->store;
        to->read.loop = r->loop;
        to->read.fid = range->fid;
        to->read.tenant = tenant;
        to->read.range = (struct needle_range){range->first, range->bytes};
        to->out = op->body + op->bytes;
        to->rc = read_eligible_at_once(s->sets, range->fid.volume_id) ? 0 : DFS_EUNAVAILABLE;
        op->bytes += range->bytes;
    }
    return op;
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
    struct list_op *op = op_new(r, &list);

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
    metric_add(&s->metrics.range_lists, 1);
    if (listed_reads_start(&op->reads) != DFS_EAGAIN) {
        respond(op);
        return;
    }
    http_req_hold(r);
    disk_wait_start(&op->wait, r, &wait_ops);
}
