/* Divides the time of a sample of the requests into the parts of time_shares.h.
 *
 * The client reads its clock before and after the assign, and the server reports its own phases in a header.  What is left is the
 * network.  The gaps between samples follow the rate, so a slow run has enough samples and a fast one loses no speed. */
#include "bench/load/load_internal.h"

#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define SAMPLE_EVERY_NS   (10 * NS_PER_MS) /* on average, in each thread */
/* An S3 gateway moves a larger object while it stores or fetches it, so its transfer does not show the network. */
#define S3_BUFFERED_BYTES (8u << 20)
/* Likewise a volume server goes on reading a larger blob from its disk while it sends it. */
#define STREAMED_BYTES    (128u << 10)

void load_sample_begin(struct load_slot *s)
{
    struct load_worker *w = s->worker;
    struct load_sample *x = &s->sample;

    x->weight = 0;
    if (++w->unsampled < w->sample_gap)
        return;
    *x = (struct load_sample){.weight = w->unsampled, .begun_ns = clock_mono_ns()};
    x->assigned_ns = x->sent_ns = x->begun_ns;
    w->operations += w->unsampled;
    w->unsampled = 0;
    uint64_t ended = w->operations - min_u64(w->operations, w->slot_count);
    uint64_t mean_gap = ended / (1 + (x->begun_ns - w->phase->start_ns) / SAMPLE_EVERY_NS);

    /* A fixed gap would always meet the same place in the slots' rounds, and a timer would favor the requests after a stall. */
    w->sample_gap = 1 + rand_below(2 * (uint32_t)mean_gap + 1);
}

void load_sample_head(struct load_slot *s, const struct http_head *head)
{
    if (s->sample.weight == 0)
        return;
    s->sample.head_ns = clock_mono_ns();
    s->sample.is_told = http_timing_parse(head, &s->sample.told);
}

/* Moves up to `ns` out of *from, and returns how much that was. */
static uint64_t take(uint64_t *from, uint64_t ns)
{
    ns = min_u64(ns, *from);
    *from -= ns;
    return ns;
}

/* Two parts hide in others.  An assign crosses the network too, and a write queues while the previous flush runs. */
static void divide_call(const struct load_slot *s, uint64_t now_ns, uint64_t ns[TIME_PARTS])
{
    const struct http_timing *told = &s->sample.told;
    uint64_t trip_ns = s->sample.head_ns - s->sample.sent_ns, server_ns = take(&trip_ns, 1000 * told->total_us);
    bool is_streamed = s->op.kind == LOAD_READ && told->disk_us != 0 && s->object.got_bytes > STREAMED_BYTES;

    ns[PART_NETWORK] = trip_ns + take(&ns[PART_MASTER], trip_ns) + take(&server_ns, 1000 * told->receive_us);
    ns[is_streamed ? PART_REMOTE : PART_NETWORK] += now_ns - s->sample.head_ns;
    ns[PART_REPLICAS] = take(&server_ns, 1000 * told->replicas_us);
    ns[PART_DISK] = take(&server_ns, 1000 * told->disk_us);
    ns[PART_DISK] += take(&server_ns, ns[PART_DISK]);
    ns[s->worker->o->s3 != NULL ? PART_SERVER : PART_QUEUE] = server_ns;
}

void load_sample_end(const struct load_slot *s, uint64_t now_ns, struct time_shares *t)
{
    const struct load_sample *x = &s->sample;
    const struct load_worker *w = s->worker;
    uint64_t ns[TIME_PARTS] = {[PART_MASTER] = x->assigned_ns - x->begun_ns, [PART_CLIENT] = x->sent_ns - x->assigned_ns};
    char server[ADDR_TEXT_MAX], master[ADDR_TEXT_MAX] = "";

    if (x->weight == 0 || s->retries != 0 || s->server == NULL)
        return;
    if (x->is_told && (w->o->s3 == NULL || s->op.size_bytes <= S3_BUFFERED_BYTES))
        divide_call(s, now_ns, ns);
    else
        ns[PART_REMOTE] = now_ns - x->sent_ns;
    addr_join(bytes_str(addr_name(s->server)), s->server->port, server);
    if (ns[PART_MASTER] != 0) {
        const struct addr *asked = master_client_current(w->client.masters);

        addr_join(bytes_str(addr_name(asked)), asked->port, master);
    }
    for (enum time_part part = 0; part < TIME_PARTS; part++) {
        const char *name = part == PART_MASTER ? master : part == PART_REPLICAS && x->told.peer[0] != '\0' ? x->told.peer : server;
        struct time_row *row = ns[part] != 0 ? time_shares_add(t, name, part, ns[part], x->weight) : NULL;

        if (row != NULL && part == PART_NETWORK)
            row->busy += (double)x->told.busy_percent * x->weight;
    }
    t->requests += x->weight;
    t->samples++;
    t->has_network = t->has_network || !addr_text_is_loopback(s->server->host);
}
