/* A gRPC message on its way to the leader, and the answer on its way back. */
#include "master/api/relay_grpc.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"

/* Field 1070 = true, in front of a request of any type: it was passed on. */
static const char mark[] = {'\xf0', '\x42', '\x01'};
/* What a master that does not lead says to such a request; no method has another use for it. */
#define SENT_BACK GRPC_ABORTED

struct grpc_errand {
    struct errand errand;
    struct relay_message request;
    struct grpc_call *to_leader;
    /* For an errand that may stay with a former leader, whose shared channel is closed. */
    struct grpc_channel *own_channel;
    bool connected; /* that channel has been */
    char marked[];
};

static struct grpc_errand *grpc_errand_of(struct errand *e)
{
    return CONTAINER_OF(e, struct grpc_errand, errand);
}

static void forget_leader(struct grpc_errand *g)
{
    if (g->to_leader != NULL)
        grpc_call_set_user(g->to_leader, NULL);
    g->to_leader = NULL;
    grpc_channel_free(g->own_channel);
    g->own_channel = NULL;
}

/* The client's call is its method's again. */
static void give_back(struct grpc_call *call)
{
    grpc_call_set_user(call, NULL);
    grpc_call_set_ops(call, grpc_call_method(call)->ops);
    grpc_call_resume(call);
}

static void end_answered(struct grpc_errand *g)
{
    give_back(g->request.call);
    forget_leader(g);
    errand_end(&g->errand);
    free(g);
}

/* ---- the call to the leader ---- */

static void on_answer(struct grpc_call *call, struct bytes message)
{
    struct grpc_errand *g = grpc_call_user(call);

    if (g == NULL)
        return;
    if (grpc_call_send_raw(g->request.call, message) != 0)
        grpc_call_finish(g->request.call, GRPC_RESOURCE_EXHAUSTED, "no room for the leader's answer");
    else if (!g->request.goes_on)
        grpc_call_finish(g->request.call, GRPC_OK, NULL);
    end_answered(g);
}

static void on_leader_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct grpc_errand *g = grpc_call_user(call);
    bool untouched;

    if (g == NULL)
        return;
    if (grpc_call_has_peer_status(call) && status != SENT_BACK) {
        grpc_call_finish(g->request.call, status, "%.*s", BYTES_SHOWN(message, GRPC_STATUS_MESSAGE_MAX));
        end_answered(g);
        return;
    }
    untouched = status == SENT_BACK || (g->own_channel != NULL && !g->connected);
    forget_leader(g);
    errand_setback(&g->errand, untouched);
}

static void on_connected(void *arg, struct grpc_channel *ch)
{
    struct grpc_errand *g = arg;

    (void)ch;
    g->connected = true;
}

static int channel_for(struct grpc_errand *g, struct grpc_channel **out)
{
    static const struct grpc_channel_ops own_ops = {.on_up = on_connected};
    struct relay *r = g->errand.relay;
    bool own = g->errand.by == BY_LEADER_LONG || g->errand.by == BY_LEADER_ONCE;
    struct grpc_channel **ch = own ? &g->own_channel : &r->grpc;

    if (*ch == NULL) {
        int rc = grpc_channel_new(r->loop, &r->leader_at, own ? &own_ops : NULL, g, ch);

        if (rc != 0)
            return rc;
        grpc_channel_set_message_max(*ch, GRPC_SEND_BUFFER_MAX);
    }
    g->connected = false;
    *out = *ch;
    return 0;
}

static void recall(struct errand *e)
{
    struct grpc_errand *g = grpc_errand_of(e);

    if (g->to_leader != NULL)
        grpc_call_cancel(g->to_leader);
    forget_leader(g);
}

static int send_errand(struct errand *e, uint32_t deadline_ms)
{
    static const struct grpc_call_ops ops = {.on_message = on_answer, .on_closed = on_leader_closed};
    struct grpc_errand *g = grpc_errand_of(e);
    struct grpc_channel *ch = NULL;
    int rc = channel_for(g, &ch);

    if (rc == 0)
        rc = grpc_call_start(ch, grpc_call_path(g->request.call), &ops, g, deadline_ms, &g->to_leader);
    if (rc == 0)
        rc = grpc_call_send_raw(g->to_leader, bytes_of(g->marked, sizeof mark + g->request.message.n));
    if (rc == 0)
        grpc_call_half_close(g->to_leader);
    else
        recall(e);
    return rc;
}

/* ---- the client's call ---- */

static void answer_here(struct errand *e)
{
    struct grpc_errand *g = grpc_errand_of(e);

    give_back(g->request.call);
    g->request.answer_here(g->request.call, g->request.message);
    free(g);
}

static void fail(struct errand *e, enum errand_failure failure, const char *why)
{
    static const enum grpc_status statuses[] = {
        [ERRAND_NO_LEADER] = GRPC_UNAVAILABLE, [ERRAND_TOO_MANY] = GRPC_RESOURCE_EXHAUSTED, [ERRAND_IN_DOUBT] = GRPC_UNKNOWN};
    struct grpc_errand *g = grpc_errand_of(e);

    grpc_call_finish(g->request.call, statuses[failure], "%s", why);
    give_back(g->request.call);
    free(g);
}

static void on_client_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct grpc_errand *g = grpc_call_user(call);

    (void)status;
    (void)message;
    recall(&g->errand);
    errand_end(&g->errand);
    free(g);
}

void relay_grpc(struct relay *r, const struct relay_message *m)
{
    static const struct errand_ops ops = {send_errand, recall, answer_here, fail};
    static const struct grpc_call_ops paused_ops = {.on_closed = on_client_closed};
    struct grpc_errand *g;

    if (m->message.n >= sizeof mark && memcmp(m->message.p, mark, sizeof mark) == 0) {
        grpc_call_finish(m->call, SENT_BACK, "this master does not lead");
        return;
    }
    g = malloc(sizeof *g + sizeof mark + m->message.n);
    if (g == NULL) {
        grpc_call_finish(m->call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    *g = (struct grpc_errand){.request = *m};
    memcpy(g->marked, mark, sizeof mark);
    if (m->message.n != 0)
        memcpy(g->marked + sizeof mark, m->message.p, m->message.n);
    g->request.message.p = g->marked + sizeof mark;
    grpc_call_pause(m->call); /* the answers on a stream keep the order of its messages */
    grpc_call_set_ops(m->call, &paused_ops);
    grpc_call_set_user(m->call, g);
    errand_begin(r, &g->errand, &ops, m->by, m->message.n);
}
