/* Sends several small puts to a peer in one request, which is called a group.  This is the side of the server that got the puts
 * from the clients, and volume/write/group_write.c is that of the peer, which has another replica.
 *
 * put_groups_add() puts each call into an open group for the same peer, volume and parameters.  send_all() sends all open groups
 * once the event loop has handled its ready events, so grouping adds no wait.  The response has one result for each put.  on_done()
 * hands each call its result, and replica_call.c judges it like the response to a request of its own.  Everything runs on the
 * loop's thread. */
#include "volume/replica/put_group.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/keyring.h"
#include "volume/replica/replica_call.h"

#define GROUP_HEADER_LINE REPLICA_HEADER ": group\r\n"

struct put_group {
    STAILQ_ENTRY(put_group) link; /* in the list of open groups, until the group is sent */
    bool fresh;                   /* the request must use a new connection */
    uint32_t count;
    size_t bytes; /* the length of the request's body */
    struct replica_call *calls[GROUP_PUTS_MAX];
    struct watched_call watched;
    char *body;
    char *results; /* the response's body; NULL unless the response has a result for each put */
    size_t result_bytes;
};

struct put_groups {
    STAILQ_HEAD(, put_group) open;
    struct event send_event;
    bool is_stopped;
};

/* ---- the response ---- */

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct put_group *g = arg;

    for (uint32_t i = 0; i < g->count; i++)
        replica_call_note_head(g->calls[i], head);
    if (head->status == 200 && g->calls[0]->takes_groups && g->results == NULL)
        g->results = malloc((size_t)g->count * GROUP_RESULT_MAX);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct put_group *g = arg;

    if (g->results == NULL) {
        for (uint32_t i = 0; i < g->count; i++)
            replica_call_note_body(g->calls[i], in);
        return 0;
    }
    if (in.n > (size_t)g->count * GROUP_RESULT_MAX - g->result_bytes)
        return DFS_EPROTO;
    memcpy(g->results + g->result_bytes, in.p, in.n);
    g->result_bytes += in.n;
    return 0;
}

static void on_progress(void *arg, uint32_t spent_ms)
{
    struct put_group *g = arg;

    for (uint32_t i = 0; i < g->count; i++)
        replica_call_note_progress(g->calls[i], spent_ms);
}

static void free_group(struct put_group *g)
{
    free(g->results);
    free(g->body);
    free(g);
}

/* Ends each call of the group with its own result, or with the failure of the whole request.  Only a result confirms a put, so a
 * successful response without results leaves it unknown whether the puts were stored. */
static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct put_group *g = arg;
    struct group_result results[GROUP_PUTS_MAX];
    bool was_heard = http_call_heard_ms(call) != 0 && !g->watched.is_silent;
    bool has_results =
        rc == 0 && g->results != NULL && group_results_decode(bytes_of(g->results, g->result_bytes), results, g->count);
    bool is_unclear = rc == 0 && !has_results && status < 400;

    peer_watch_remove(&g->watched);
    if (is_unclear && g->calls[0]->takes_groups) /* if the peer knows no groups, the puts are repeated singly instead */
        rc = DFS_EPROTO;
    for (uint32_t i = 0; i < g->count; i++) {
        g->calls[i]->in_doubt |= is_unclear;
        if (has_results)
            replica_call_note_result(g->calls[i], &results[i]);
        replica_call_end(g->calls[i], rc, has_results ? results[i].status : status, was_heard);
    }
    free_group(g);
}

/* ---- the request ---- */

/* Whether the puts can do without the peer, which has left the replica set.  The first put decides, as all go to the same set. */
static bool is_needless(struct watched_call *c)
{
    return replica_call_is_needless(CONTAINER_OF(c, struct put_group, watched)->calls[0]);
}

/* Fills the request's body with the table and the data of the puts (group_format.h), and computes the table's digest. */
static void encode(struct put_group *g, char digest[GROUP_DIGEST_TEXT])
{
    struct group_put puts[GROUP_PUTS_MAX];

    for (uint32_t i = 0; i < g->count; i++) {
        const struct replicated_write *w = g->calls[i]->owner;

        puts[i] = (struct group_put){.key = w->fid.key,
                                     .cookie = w->fid.cookie,
                                     .stamp_ns = w->stamp_ns,
                                     .explicit_ts = w->asked.explicit_ts,
                                     .meta = w->meta,
                                     .data.n = w->body.data_bytes};
    }
    char *end = g->body + group_table_encode(puts, g->count, g->body);

    group_table_digest(bytes_of(g->body, (size_t)(end - g->body)), digest);
    for (uint32_t i = 0; i < g->count; i++) {
        const struct replica_body *b = g->calls[i]->body;

        for (uint32_t k = 1; k <= b->data_count; k++)
            end = mempcpy(end, b->pieces[k].p, b->pieces[k].n);
    }
    CHECK(end == g->body + g->bytes);
}

/* Sends a group.  The request has no Content-Type, so a server that knows no groups looks for a multipart form, finds none, and
 * stores nothing. */
static int start_request(struct put_group *g)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    struct replica_call *first = g->calls[0];
    const struct replicated_write *w = first->owner;
    struct replica_params terms = {.durability = first->durability, .generation = w->generation};
    char digest[GROUP_DIGEST_TEXT], headers[CLUSTER_KEY_LINE_MAX + sizeof GROUP_HEADER_LINE];
    char target[REPLICA_TARGET_MAX + sizeof "&" GROUP_PARAMETER "=" + GROUP_DIGEST_TEXT + REPLICA_RECIPIENT_MAX];
    struct http_call *call;

    g->body = malloc(g->bytes);
    if (g->body == NULL)
        return DFS_ENOMEM;
    encode(g, digest);
    char *end = stpcpy(stpcpy(target + replica_target(&w->fid, NULL, &terms, target), "&" GROUP_PARAMETER "="), digest);
    struct http_call_request req = replica_call_request(first, target, end);
    struct bytes body = bytes_of(g->body, g->bytes);

    stpcpy(stpcpy(headers, w->key_line), GROUP_HEADER_LINE);
    req.headers = bytes_str(headers);
    req.body = &body;
    req.body_count = 1;
    req.fresh_connection = g->fresh;
    req.on_progress = on_progress;
    req.ops = &ops;
    req.arg = g;
    int rc = http_call_start(first->l->client, &req, &call);

    if (rc != 0)
        return rc;
    peer_watch_add(first->l->watch, &g->watched, first->peer, call, is_needless);
    metric_add(&first->l->data->metrics.groups_sent, 1);
    metric_add(&first->l->data->metrics.grouped_puts_sent, g->count);
    return 0;
}

static void send_all(evutil_socket_t, short, void *arg)
{
    struct put_groups *groups = arg;

    for (struct put_group *g; (g = STAILQ_FIRST(&groups->open)) != NULL;) {
        STAILQ_REMOVE_HEAD(&groups->open, link);
        int rc = start_request(g);

        if (rc == 0)
            continue;
        for (uint32_t i = 0; i < g->count; i++)
            replica_call_end_unsent(g->calls[i], rc);
        free_group(g);
    }
}

/* ---- collecting ---- */

static size_t bytes_in_group(const struct replica_call *call)
{
    return group_entry_bytes(call->body->meta) + call->body->data_bytes;
}

/* Whether a group can carry the call: it must be a small put whose request names a *generation*, the version number of its replica
 * set.  Only a server of the cluster may send a group, so this server must also have the cluster's shared key: either one that it
 * sends in a header (key_line), or one from the key file. */
static bool may_join(const struct replica_call *call)
{
    const struct replicated_write *w = call->owner;

    if (w == NULL || w->generation == 0 || call->body == NULL || call->body->data_bytes > GROUP_PUT_BYTES_MAX)
        return false;
    return bytes_in_group(call) < GROUP_BYTES_MAX && (w->stage == NULL || stage_in_memory(w->stage)) && w->early == NULL &&
           w->asked.reserve.kind == CLAIM_NONE && (w->key_line[0] != '\0' || keyring_count() != 0);
}

/* Whether the call can join this group: it has the group's peer, volume, generation, tenant, durability and kind of connection, and
 * the group has room. */
static bool fits(const struct put_group *g, const struct replica_call *call, bool fresh)
{
    const struct replica_call *first = g->calls[0];

    if (first->peer != call->peer || first->volume_id != call->volume_id || first->owner->generation != call->owner->generation)
        return false;
    if (first->tenant == NULL || call->tenant == NULL ? first->tenant != call->tenant : strcmp(first->tenant, call->tenant) != 0)
        return false;
    return first->durability == call->durability && g->fresh == fresh && g->count < GROUP_PUTS_MAX &&
           g->bytes + bytes_in_group(call) <= GROUP_BYTES_MAX;
}

bool put_groups_add(struct put_groups *groups, struct replica_call *call, bool fresh)
{
    struct put_group *g;

    if (groups->is_stopped || !may_join(call))
        return false;
    STAILQ_FOREACH (g, &groups->open, link)
        if (fits(g, call, fresh))
            break;
    if (g == NULL) {
        g = calloc(1, sizeof *g);
        if (g == NULL)
            return false;
        g->fresh = fresh;
        g->bytes = 1; /* the body's first byte, which has the number of puts */
        STAILQ_INSERT_TAIL(&groups->open, g, link);
        event_active(&groups->send_event, EV_WRITE, 0);
    }
    g->calls[g->count++] = call;
    g->bytes += bytes_in_group(call);
    return true;
}

int put_groups_new(struct vs_loop *l, struct put_groups **out)
{
    struct put_groups *groups = calloc(1, sizeof *groups);

    if (groups == NULL)
        return DFS_ENOMEM;
    STAILQ_INIT(&groups->open);
    event_assign(&groups->send_event, loop_base(l->loop), -1, 0, send_all, groups);
    *out = groups;
    return 0;
}

void put_groups_stop(struct put_groups *groups)
{
    if (groups == NULL)
        return;
    groups->is_stopped = true;
    send_all(-1, 0, groups);
}

void put_groups_free(struct put_groups *groups)
{
    if (groups != NULL)
        event_del(&groups->send_event);
    free(groups);
}
