/* Opens, monitors and closes one heartbeat stream to one master. */
#include "volume/heartbeat/master_link.h"

#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/name_cache.h"
#include "net/tls/encryption.h"

#define COMPLAIN_EVERY_MS 5000u
#define WORKER_BUSY_MS 100u
#define KEY_CHECK_MS 500u

void master_link_hang_up(struct master_link *l)
{
    if (l->call != NULL && l->state == LINK_UP)
        grpc_call_half_close(l->call);
    else if (l->call != NULL)
        grpc_call_cancel(l->call);
    l->call = NULL;
    l->state = LINK_IDLE;
    loop_timer_cancel(&l->timer);
    loop_timer_cancel(&l->key_timer);
}

static void go_down(struct master_link *l, bool rejected)
{
    l->call = NULL;
    master_link_hang_up(l);
    l->ops->on_down(l, rejected);
}

/* ---- the stream ---- */
static void replace_stream(struct master_link *l);

static void on_message(struct grpc_call *call, struct bytes message)
{
    struct master_link *l = grpc_call_user(call);
    if (l->call != call)
        return;
    if (!l->has_key && keyring_enforced()) { /* the master takes this stream for that of a server without the key */
        if (l->state == LINK_UP && !keyring_is_generated()) /* a reload must not make it count as down */
            replace_stream(l);
        else
            grpc_call_cancel(call);
        return;
    }
    MasterPb__HeartbeatResponse *m =
        (MasterPb__HeartbeatResponse *)grpc_unpack(&master_pb__heartbeat_response__descriptor, message);
    if (m == NULL)
        return;
    loop_timer_cancel(&l->timer);
    if (m->volume_size_limit != 0)
        l->rejection[0] = '\0';
    encryption_learn(bytes_str(m->encryption));
    l->ops->on_response(l, m);
    protobuf_c_message_free_unpacked(&m->base, NULL);
}

/* The master is redialled constantly in case the cause is gone, so each distinct rejection is logged only once. */
static void logged_rejection(struct master_link *l, struct bytes why)
{
    size_t n = why.n < sizeof l->rejection - 1 ? why.n : sizeof l->rejection - 1;
    if (strlen(l->rejection) == n && memcmp(l->rejection, why.p, n) == 0)
        return;
    memcpy(l->rejection, why.p, n);
    l->rejection[n] = '\0';
    log_error("master %s:%u rejects this server: %s", l->addr.host, l->addr.port, l->rejection);
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct master_link *l = grpc_call_user(call);
    bool rejected = status == GRPC_FAILED_PRECONDITION && message.n > 0;
    uint64_t more;
    if (l->call != call)
        return;
    if (bytes_eq(message, BYTES_LIT(ENCRYPTION_WANTED)))
        encryption_learn(BYTES_LIT(ENCRYPTION_PARTIAL));
    else if (rejected)
        logged_rejection(l, message);
    else if (log_every(&l->down_gate, COMPLAIN_EVERY_MS, &more))
        log_warning("no heartbeat stream to master %s:%u: %s %.*s", l->addr.host, l->addr.port, grpc_status_name(status),
                    (int)message.n, message.p);
    go_down(l, rejected);
}

/* The heartbeat is built only now, because a master that is down is dialled often. */
static void on_connected(void *arg, struct grpc_channel *)
{
    struct master_link *l = arg;
    if (l->state != LINK_DIALLING)
        return;
    l->state = LINK_UP;
    if (keyring_is_generated())
        loop_timer_set(&l->key_timer, KEY_CHECK_MS);
    l->ops->on_up(l);
}

static int start_call(struct master_link *l)
{
    static const struct grpc_call_ops stream_ops = {.on_message = on_message, .on_closed = on_closed};
    l->has_key = keyring_count() != 0;
    if (l->has_key)
        keyring_id(0, l->key_id);
    return grpc_call_start(l->channel, "/master_pb.Seaweed/SendHeartbeat", &stream_ops, l, 0, &l->call);
}

static void replace_stream(struct master_link *l)
{
    if (start_call(l) != 0) {
        go_down(l, false);
        return;
    }
    loop_timer_set(&l->timer, l->response_ms);
    l->ops->on_up(l);
}

/* The end of a rotation breaks the connections of the previous key, and the master would then count this server as down.  So a
 * stream under the new key begins before that.  The master ends the previous one. */
static void on_key_timer(void *arg)
{
    struct master_link *l = arg;
    char id[KEYRING_ID_TEXT];
    loop_timer_set(&l->key_timer, KEY_CHECK_MS);
    if (strcmp(keyring_id(0, id), l->key_id) != 0)
        replace_stream(l);
}

/* ---- dialling ---- */
static void give_up_channel(struct master_link *l)
{
    struct grpc_channel *ch = l->channel;
    l->channel = NULL;
    grpc_channel_free(ch);
}

static void open_stream(struct master_link *l)
{
    static const struct grpc_channel_ops channel_ops = {.on_up = on_connected};
    int rc = l->resolve_rc;
    uint64_t more;
    l->resolved = l->looked_up;
    if (rc == 0 && !l->ops->may_dial(l)) {
        go_down(l, false);
        return;
    }
    if (rc == 0)
        rc = grpc_channel_new(l->work.loop, &l->resolved, &channel_ops, l, &l->channel);
    if (rc == 0) {
        grpc_channel_set_tls(l->channel, TLS_GRPC_VOLUME_CLIENT);
        rc = start_call(l);
    }
    if (rc != 0) {
        if (log_every(&l->down_gate, COMPLAIN_EVERY_MS, &more))
            log_warning("cannot reach master %s:%u: %s", l->addr.host, l->addr.port, dfs_err_text(rc));
        go_down(l, false);
        return;
    }
    l->state = LINK_DIALLING;
    loop_timer_set(&l->timer, l->response_ms);
}

static void run_resolve(struct work *w)
{
    struct master_link *l = CONTAINER_OF(w, struct master_link, work);
    l->resolve_rc = addr_look_up_briefly(&l->looked_up);
}

static void done_resolve(struct work *w)
{
    struct master_link *l = CONTAINER_OF(w, struct master_link, work);
    l->working = false;
    if (l->state == LINK_RESOLVING)
        open_stream(l);
    else if (l->state == LINK_UP && l->resolve_rc == 0 && !addr_same_host(l->resolved.host, l->looked_up.host))
        grpc_call_cancel(l->call);
}

void master_link_check_address(struct master_link *l)
{
    if (l->state != LINK_UP || l->working)
        return;
    l->looked_up = l->addr;
    l->working = true;
    work_submit(l->pool, &l->work);
}

static void resolve(struct master_link *l)
{
    struct addr_sockets numeric;
    give_up_channel(l);
    l->state = LINK_RESOLVING;
    l->looked_up = l->addr;
    l->resolve_rc = 0;
    if (addr_sockets(&l->addr, true, &numeric) == 0) {
        open_stream(l);
        return;
    }
    l->working = true; /* DNS may be slow, so it must not block this loop */
    work_submit(l->pool, &l->work);
}

static void on_timer(void *arg)
{
    struct master_link *l = arg;
    if (l->call != NULL) /* no response */
        grpc_call_cancel(l->call);
    else if (l->working) /* the worker is still resolving for an abandoned dial */
        loop_timer_set(&l->timer, WORKER_BUSY_MS);
    else
        resolve(l);
}

void master_link_init(struct master_link *l, struct loop *loop, struct work_pool *pool, const struct master_link_ops *ops)
{
    l->ops = ops;
    l->pool = pool;
    l->work = (struct work){.loop = loop, .run = run_resolve, .done = done_resolve};
    loop_timer_init(&l->timer, loop, on_timer, l);
    loop_timer_init(&l->key_timer, loop, on_key_timer, l);
}

void master_link_dial(struct master_link *l, uint32_t delay_ms, uint32_t response_ms)
{
    CHECK(l->state == LINK_IDLE);
    l->state = LINK_WAITING;
    l->response_ms = response_ms;
    loop_timer_set(&l->timer, delay_ms);
}

void master_link_release(struct master_link *l)
{
    l->call = NULL;
    l->state = LINK_IDLE;
    give_up_channel(l);
    loop_timer_release(&l->timer);
    loop_timer_release(&l->key_timer);
}
