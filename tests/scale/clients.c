/* Clients of the masters: those that ask for ids, and those that are told where volumes are. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "net/grpc/grpc.h"
#include "net/http/http_client.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/clock.h"
#include "tests/scale/fleet.h"

#define ASSIGN_DEADLINE_MS 60000u
#define RESPONSE_BYTES     512u

struct request {
    uint64_t sent_ns;
    size_t bytes;
    char response[RESPONSE_BYTES];
};

static struct {
    struct load load;
    struct http_client *client;
    struct loop_timer tick;
    uint64_t began_ns;
    uint64_t *took_ns; /* of each response; sorted at the end */
    uint32_t sent, responded, rejected, misled;
    char last_rejection[RESPONSE_BYTES];
} assigns;

/* Of all subscribers together. */
static struct {
    uint64_t messages, added, deleted, dropped;
} heard;

static struct {
    uint64_t bytes; /* 0: it failed */
    void (*done)(void);
} listing;

/* ---- assigns ---- */

static int compare_times(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

static bool write_file(const char *response)
{
    const char *fid = strstr(response, "\"fid\""), *url = strstr(response, "\"url\"");
    char server[64];
    unsigned volume_id;

    return fid != NULL && url != NULL && sscanf(fid, "\"fid\":\"%u", &volume_id) == 1 &&
           sscanf(url, "\"url\":\"%63[^\"]", server) == 1 && servers_write(server, volume_id, assigns.load.file_bytes);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct request *r = arg;
    size_t room = sizeof r->response - 1 - r->bytes, n = in.n < room ? in.n : room;

    memcpy(r->response + r->bytes, in.p, n);
    r->bytes += n;
    return 0;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct request *r = arg;

    assigns.took_ns[assigns.responded++] = clock_mono_ns() - r->sent_ns;
    if (rc == 0 && status == 200) {
        assigns.misled += !write_file(r->response);
    } else {
        assigns.rejected++;
        memcpy(assigns.last_rejection, r->response, sizeof r->response);
    }
    free(r);
    if (assigns.responded < assigns.load.count)
        return;
    qsort(assigns.took_ns, assigns.responded, sizeof *assigns.took_ns, compare_times);
    assigns.load.done();
}

static void send_assign(void)
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    struct request *r = calloc(1, sizeof *r);
    struct http_call_request q = {.addr = assigns.load.master, .method = HTTP_GET, .target = bytes_str(assigns.load.target),
                                  .deadline_ms = ASSIGN_DEADLINE_MS, .ops = &ops, .arg = r};
    struct http_call *call;
    int rc;

    CHECK(r != NULL);
    r->sent_ns = clock_mono_ns(); /* the wait for a free connection counts */
    assigns.sent++;
    rc = http_call_start(assigns.client, &q, &call);
    if (rc != 0)
        on_done(r, NULL, rc, 0);
}

static void on_tick(void *)
{
    uint64_t due = (clock_mono_ns() - assigns.began_ns) * assigns.load.per_s / 1000000000u;

    while (assigns.sent < due && assigns.sent < assigns.load.count)
        send_assign();
    if (assigns.sent < assigns.load.count)
        loop_timer_set(&assigns.tick, 1);
}

void clients_load(struct loop *loop, const struct load *l)
{
    CHECK(l->per_s > 0 && l->count > 0);
    if (assigns.client == NULL) {
        struct http_client_options o;

        http_client_options_init(&o);
        o.loop = loop;
        o.connect_timeout_ms = ASSIGN_DEADLINE_MS;
        CHECK(http_client_new(&o, &assigns.client) == 0);
        loop_timer_init(&assigns.tick, loop, on_tick, NULL);
    }
    free(assigns.took_ns);
    assigns.took_ns = calloc(l->count, sizeof *assigns.took_ns);
    CHECK(assigns.took_ns != NULL);
    assigns.load = *l;
    assigns.sent = assigns.responded = assigns.rejected = assigns.misled = 0;
    assigns.began_ns = clock_mono_ns();
    on_tick(NULL);
}

/* ---- subscribers ---- */

/* With an empty request, on a channel of its own, which is the call's user. */
static struct grpc_call *call_master(struct loop *loop, const struct addr *master, const char *path,
                                     const struct grpc_call_ops *ops)
{
    struct grpc_channel *channel;
    struct grpc_call *call;

    CHECK(grpc_channel_new(loop, master, NULL, NULL, &channel) == 0);
    grpc_channel_set_message_max(channel, GRPC_SEND_BUFFER_MAX);
    CHECK(grpc_call_start(channel, path, ops, channel, 0, &call) == 0);
    grpc_call_send_raw(call, BYTES_LIT(""));
    return call;
}

static void on_news(struct grpc_call *, struct bytes message)
{
    MasterPb__KeepConnectedResponse *r = (void *)grpc_unpack(&master_pb__keep_connected_response__descriptor, message);

    CHECK(r != NULL);
    heard.messages++;
    if (r->volume_location != NULL) {
        heard.added += r->volume_location->n_new_vids;
        heard.deleted += r->volume_location->n_deleted_vids;
    }
    protobuf_c_message_free_unpacked(&r->base, NULL);
}

static void on_dropped(struct grpc_call *call, enum grpc_status, struct bytes)
{
    heard.dropped++;
    grpc_channel_free(grpc_call_user(call));
}

void clients_subscribe(struct loop *loop, const struct addr *master)
{
    static const struct grpc_call_ops ops = {.on_message = on_news, .on_closed = on_dropped};

    call_master(loop, master, "/master_pb.Seaweed/KeepConnected", &ops);
}

/* ---- the list of all volumes ---- */

static void on_list(struct grpc_call *, struct bytes message)
{
    listing.bytes = message.n;
}

static void on_list_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    grpc_channel_free(grpc_call_user(call));
    listing.done();
}

void clients_list(struct loop *loop, const struct addr *master, void (*done)(void))
{
    static const struct grpc_call_ops ops = {.on_message = on_list, .on_closed = on_list_closed};

    listing.bytes = 0;
    listing.done = done;
    grpc_call_half_close(call_master(loop, master, "/master_pb.Seaweed/VolumeList", &ops));
}

static double took_ms(uint64_t percent)
{
    uint64_t at = (assigns.responded - 1) * percent / 100;

    return assigns.responded > 0 ? (double)assigns.took_ns[at] / 1e6 : 0;
}

void clients_status(struct jsonw *w)
{
    jsonw_put_u64(w, "refused", assigns.rejected);
    jsonw_put_str(w, "last_refusal", assigns.last_rejection);
    jsonw_put_u64(w, "misled", assigns.misled);
    jsonw_put_double(w, "p50_ms", took_ms(50));
    jsonw_put_double(w, "p99_ms", took_ms(99));
    jsonw_put_double(w, "max_ms", took_ms(100));
    jsonw_put_u64(w, "list_bytes", listing.bytes);
    jsonw_put_u64(w, "heard_messages", heard.messages);
    jsonw_put_u64(w, "heard_added", heard.added);
    jsonw_put_u64(w, "heard_deleted", heard.deleted);
    jsonw_put_u64(w, "subscribers_dropped", heard.dropped);
}
