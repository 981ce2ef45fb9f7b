/* Repeats a call to a register.  Every call is idempotent, so an attempt with an unknown outcome does no harm. */
#include "gateway/journal/repeated_call.h"

#include "needle/err.h"
#include "net/client/timing.h"

bool repeated_call_is_unanswered(int rc)
{
    return rc == DFS_ETIMEOUT || rc == DFS_EUNAVAILABLE || rc == DFS_ECLOSED || rc == DFS_ECANCELLED || rc == DFS_ENOMEM ||
           rc == DFS_ENOFILES || rc == DFS_EPROTO;
}

static void on_response(struct register_call *call, int rc)
{
    struct repeated_call *c = call->arg;
    bool is_final = rc == 0 || rc == DFS_ESTALE || rc == DFS_ENOTFOUND || rc == DFS_EEXIST ||
                    (!c->is_persistent && !repeated_call_is_unanswered(rc));

    if (rc != 0)
        memcpy(c->error, call->error, sizeof c->error);
    if (!is_final && (c->patience_ms == 0 || loop_now_ms(c->client->loop) < c->started_ms + c->patience_ms)) {
        loop_timer_set(&c->timer, retry_pause_ms(++c->failures));
        return;
    }
    c->is_running = false;
    loop_timer_release(&c->timer);
    c->done(c, rc);
}

static void send_call(void *arg)
{
    struct repeated_call *c = arg;

    c->response = c->request;
    c->response.arg = c;
    c->response.done = on_response;
    int rc = register_call_start(c->client, &c->response);
    if (rc != 0)
        on_response(&c->response, rc);
}

void repeated_call_start(const struct object_client *client, struct repeated_call *c, uint32_t delay_ms)
{
    c->client = client;
    c->started_ms = loop_now_ms(client->loop) + delay_ms;
    c->failures = 0;
    c->error[0] = '\0';
    c->is_running = true;
    loop_timer_init(&c->timer, client->loop, send_call, c);
    loop_timer_set(&c->timer, delay_ms);
}

void repeated_call_cancel(struct repeated_call *c)
{
    c->is_running = false;
    register_call_cancel(&c->response);
    loop_timer_release(&c->timer);
}
