/* A request without a right counts for its key and its address, but not for the bucket. */
#include "gateway/s3/load/counts.h"

#include "gateway/client_load.h"
#include "net/health/request_results.h"

static void count(struct s3_request *r, const struct tenant_counts *counts)
{
    char address[SENDER_TEXT_MAX];
    struct requester who = {.address = sender_format(&r->sender, address)};

    if (r->http->is_authorized)
        who.tenant = r->tenant;
    if (r->signer != NULL)
        who.key = r->signer->name;
    client_load_add(r->gateway->load, who, counts, loop_now_ms(r->gateway->loop));
}

void s3_count_copied(struct s3_request *r, uint64_t bytes)
{
    count(r, &(struct tenant_counts){.written_bytes = bytes});
}

void s3_count_load(struct s3_request *r, uint64_t queued_ms)
{
    const struct http_req *http = r->http;
    struct tenant_counts more = {.wait_us = 1000 * queued_ms - r->counted.wait_us};
    uint64_t period = loop_now_ms(r->gateway->loop) / TENANT_LOAD_PERIOD_MS;

    if (r->was_limited)
        more.limited_us = more.wait_us;
    if (http->head.method == HTTP_GET || http->head.method == HTTP_HEAD) {
        more.reads = 1 - r->counted.reads;
        more.read_bytes = http->sent_bytes - r->counted.read_bytes;
    } else {
        more.writes = 1 - r->counted.writes;
    }
    more.written_bytes = http->body_bytes - r->counted.written_bytes;
    more.continued = more.reads + more.writes == 0 && period != r->counted_period;
    r->counted_period = period;
    tenant_counts_add(&r->counted, &more);
    request_results_add_bytes(r->gateway->results, more.read_bytes, more.written_bytes);
    count(r, &more);
}
