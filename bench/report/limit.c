/* The rules for the limit of a phase, and its sentences. */
#include "bench/report/limit.h"

#include <math.h>
#include <string.h>

#include "bench/load/client_size.h"
#include "net/text/text_buffer.h"

#define SAMPLES_MIN   5u
#define SECONDS_MIN   0.25
#define MISMATCH_MAX  2.0 /* between the time of the samples and that of all requests */
#define SHARE_MIN     0.4 /* of the limit */
#define LEAD_MIN      1.5 /* of the limit over the next part */
#define ALONE_MIN     0.6 /* a server with this share of a part is named */
#define LOOP_DOUBTED  0.6 /* a loop that is so busy may explain the time that no server has seen */
#define LATE_SHARE    0.1 /* so may a client that waits this share of it for a CPU, because its servers may wait too */
#define SERVER_BUSY   0.8
#define SHORT_TRIP_NS 1e6 /* a round trip in a healthy local network may take this long */

static const struct {
    const char *name, *of_one, *of_several;
} parts[TIME_PARTS] = {
    [PART_CLIENT] = {.name = "client"},
    [PART_MASTER] = {"master", "the master", "the masters"},
    [PART_NETWORK] = {"network", "the network to", "the network"},
    [PART_QUEUE] = {"queue", "the queue of", "the queues of several servers"},
    [PART_REPLICAS] = {"replicas", "the replica on", "the replicas on several servers"},
    [PART_DISK] = {"disk", "the disk of", "the disks of several servers"},
    [PART_SERVER] = {"server", "the server", "several servers"},
    [PART_REMOTE] = {"server and network", "the network and the server", "the network and several servers"},
};
static const char *const subjects[LOAD_KINDS] = {"Writes", "Reads", "Overwrites", "Deletes"};

struct evidence {
    const struct load_result *load;
    enum load_kind kind;
    const struct time_shares *times;
    double total_ns;
    enum time_part part;        /* the largest */
    double part_ns, second_ns;  /* its time, and that of the next one */
    const struct time_row *row; /* the server that has most of it, or NULL */
    double named_ns;            /* that server's time in it, or else all */
    bool lacks_cpu;             /* waits for a CPU fall into any part, so the parts then say nothing */
};

const char *time_part_name(enum time_part part)
{
    return parts[part].name;
}

static double mean_ns(const struct time_row *row, enum time_part part)
{
    return row->requests[part] > 0 ? row->ns[part] / row->requests[part] : 0;
}

/* Whether the server has most of the part, and not merely because it has most requests.  A replica counts only when it is late. */
static bool stands_out(const struct time_shares *t, const struct time_row *row, enum time_part part)
{
    double other_requests = -row->requests[part];

    for (uint32_t i = 0; i < t->count; i++)
        other_requests += t->rows[i].requests[part];
    if (row->ns[part] < ALONE_MIN * t->ns[part])
        return false;
    return part == PART_REPLICAS || mean_ns(row, part) * other_requests >= LEAD_MIN * (t->ns[part] - row->ns[part]);
}

static void find_largest(struct evidence *e)
{
    const struct time_shares *t = e->times;

    for (enum time_part part = 0; part < TIME_PARTS; part++) {
        e->total_ns += t->ns[part];
        e->part = t->ns[part] > t->ns[e->part] ? part : e->part;
    }
    for (const struct time_row *row = t->rows; row < t->rows + t->count; row++)
        if (stands_out(t, row, e->part))
            e->row = row;
    e->part_ns = t->ns[e->part];
    e->named_ns = e->row != NULL ? e->row->ns[e->part] : e->part_ns;
}

/* A server with a slow disk delays the clients' requests as a disk, and those of its peers as a replica.  Both are its disk. */
static void join_replica_and_disk(struct evidence *e, double ns[TIME_PARTS])
{
    const struct time_row *row = e->row;

    if (row == NULL || (e->part != PART_REPLICAS && e->part != PART_DISK))
        return;
    if (2 * mean_ns(row, PART_DISK) < mean_ns(row, PART_REPLICAS))
        return;
    ns[PART_REPLICAS] -= row->ns[PART_REPLICAS];
    ns[PART_DISK] += row->ns[PART_REPLICAS];
    e->part = PART_DISK;
    e->part_ns = ns[PART_DISK];
    e->named_ns = row->ns[PART_DISK] + row->ns[PART_REPLICAS];
}

/* The share of their time in which the loops of the named server, or else of all, ran or waited for a CPU. */
static double server_busy(const struct evidence *e)
{
    double busy = 0, requests = 0;

    for (const struct time_row *row = e->times->rows; row < e->times->rows + e->times->count; row++) {
        if (e->row == NULL || e->row == row) {
            busy += row->busy;
            requests += row->requests[PART_NETWORK];
        }
    }
    return requests > 0 ? busy / requests / 100 : 0;
}

static bool samples_agree(const struct evidence *e)
{
    const struct latency_summary all = latency_fine_summary(&e->load->kinds[e->kind].latency);
    double ratio = e->total_ns / e->times->requests / (all.avg_ms * 1e6);

    return e->load->is_paced || (ratio < MISMATCH_MAX && ratio > 1 / MISMATCH_MAX);
}

/* Whether waits for a CPU may explain the largest part.  On a busy machine each wakeup is late, however light the load. */
static bool wakes_late(const struct evidence *e)
{
    const struct load_result *load = e->load;
    double waited_ns = (load->neediest_loop - load->busiest_loop) * load->seconds * load->loops * 1e9, requests = 0;

    for (enum load_kind kind = 0; kind < LOAD_KINDS; kind++)
        requests += (double)load->kinds[kind].finished;
    return waited_ns / requests >= LATE_SHARE * e->part_ns / e->times->requests;
}

/* Why the largest part cannot be called the limit, or NULL. */
static const char *doubt(const struct evidence *e)
{
    bool includes_loops = e->part == PART_NETWORK || e->part == PART_MASTER || e->part == PART_REMOTE;

    if (!samples_agree(e))
        return "stalls or retries took much of the time";
    if (e->part == PART_CLIENT || e->part_ns < SHARE_MIN * e->total_ns || e->part_ns < LEAD_MIN * e->second_ns)
        return "no part took most of the time";
    if (includes_loops && (e->load->neediest_loop >= LOOP_DOUBTED || (e->part == PART_NETWORK && server_busy(e) >= LOOP_DOUBTED)))
        return "the client or the servers may have lacked CPU time";
    if (includes_loops && wakes_late(e))
        return "other programs kept the client's machine busy";
    if (includes_loops && e->part_ns / e->times->requests < SHORT_TRIP_NS)
        return "they mostly waited for short round trips, so more requests at once may raise the rate";
    if (e->part == PART_NETWORK && !e->times->has_network)
        return "no server saw most of their time, although they crossed no network";
    return NULL;
}

static void name_part(const struct evidence *e, struct text_buffer *t)
{
    bool is_flush = e->part == PART_DISK && e->kind != LOAD_READ;

    text_printf(t, "%s waited %.0f %% of their time for ", subjects[e->kind], 100 * e->named_ns / e->total_ns);
    if (e->row != NULL)
        text_printf(t, "%s %s.", is_flush ? "the flush of" : parts[e->part].of_one, e->row->server);
    else
        text_printf(t, "%s.", is_flush ? "the flushes of several servers" : parts[e->part].of_several);
}

/* Writes the first sentence, and returns the cause. */
static const char *judge(struct evidence *e, struct text_buffer *t)
{
    const char *subject = subjects[e->kind], *why = "the phase was too short";
    bool is_long = e->load->seconds >= SECONDS_MIN && e->times->samples >= SAMPLES_MIN;

    if (is_long && e->load->neediest_loop >= CLIENT_BUSY) {
        text_printf(t, "%s were limited by the client, which lacked CPU time: %s.", subject,
                    e->load->busiest_loop >= CLIENT_BUSY ? "a thread of it used its whole core, so try -loops"
                                                         : "it had to share its cores");
        e->row = NULL;
        e->lacks_cpu = true;
        return "client cpu";
    }
    if (is_long && (e->part == PART_NETWORK || e->part == PART_QUEUE || e->part == PART_SERVER) && server_busy(e) >= SERVER_BUSY) {
        text_printf(t, "%s were limited by %s, which lacked CPU time.", subject, e->row != NULL ? e->row->server : "the servers");
        e->lacks_cpu = true;
        return "server cpu";
    }
    if (is_long && (why = doubt(e)) == NULL) {
        name_part(e, t);
        return parts[e->part].name;
    }
    text_printf(t, "%s had no clear limit, because %s.", subject, why);
    e->row = NULL;
    return "unclear";
}

void run_limit_find(const struct load_result *load, enum load_kind kind, struct run_limit *out)
{
    struct evidence e = {.load = load, .kind = kind, .times = &load->kinds[kind].times};
    struct text_buffer t = {0};
    double ns[TIME_PARTS];
    const char *between = ":";

    if (load->kinds[kind].finished == 0)
        return;
    find_largest(&e);
    memcpy(ns, e.times->ns, sizeof ns);
    join_replica_and_disk(&e, ns);
    for (enum time_part part = 0; part < TIME_PARTS; part++) {
        out->shares[part] = e.total_ns > 0 ? fmax(ns[part], 0) / e.total_ns : 0;
        e.second_ns = part != e.part ? fmax(e.second_ns, ns[part]) : e.second_ns;
    }
    run_text_set(out->cause, sizeof out->cause, judge(&e, &t));
    run_text_set(out->server, sizeof out->server, e.row != NULL ? e.row->server : "");
    if (e.total_ns > 0) {
        text_printf(&t, " One took %.2f ms", e.total_ns / e.times->requests / 1e6);
        for (enum time_part part = 0; part < TIME_PARTS && !e.lacks_cpu; part++) {
            if (out->shares[part] < 0.005)
                continue;
            text_printf(&t, "%s %s %.0f %%", between, parts[part].name, 100 * out->shares[part]);
            between = ",";
        }
        text_printf(&t, ".");
    }
    run_text_set(out->text, sizeof out->text, t.failed ? "" : t.data);
    text_release(&t);
}
