/* Unpacks gRPC requests, forwards leader-only methods, and tracks pending calls. */
#include "master/api/grpc_serve.h"

#include <stdlib.h>
#include <string.h>

#include "master/base/grpc_receivers.h"
#include "needle/err.h"

struct master_api *api_of_call(struct grpc_call *call)
{
    return grpc_receivers_of(call)->api;
}

void grpc_ignore_closed(struct grpc_call *, enum grpc_status, struct bytes)
{
}

void *grpc_request(struct grpc_call *call, const ProtobufCMessageDescriptor *type, struct bytes message)
{
    ProtobufCMessage *req = grpc_unpack(type, message);

    if (req == NULL)
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the request is not a valid %s", type->name);
    return req;
}

void grpc_request_free(void *request)
{
    if (request != NULL)
        protobuf_c_message_free_unpacked(request, NULL);
}

/* ---- leader-only methods ---- */

static const struct leader_method *method_of(const struct grpc_call *call)
{
    return (const struct leader_method *)grpc_call_method(call)->ops;
}

void leader_method_forward(struct grpc_call *call, struct bytes message)
{
    const struct leader_method *method = method_of(call);
    struct relay_message m = {call, message, method->by, method->front.on_half_close != NULL, method->ops->on_message};

    relay_grpc(api_of_call(call)->relay, &m);
}

void leader_method_message(struct grpc_call *call, struct bytes message)
{
    if (grpc_call_user(call) != NULL)
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "a call may have only one request in progress");
    else if (master_leads(api_of_call(call)->self))
        method_of(call)->ops->on_message(call, message);
    else
        leader_method_forward(call, message);
}

void leader_method_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    method_of(call)->ops->on_closed(call, status, message);
}

/* ---- calls that wait ---- */

struct pending_call *pending_new(struct grpc_call *call, struct bytes message)
{
    struct pending_call *p = calloc(1, sizeof *p + message.n);

    if (p == NULL) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return NULL;
    }
    p->call = call;
    p->api = api_of_call(call);
    p->message_bytes = message.n;
    if (message.n != 0)
        memcpy(p->message, message.p, message.n);
    grpc_call_set_user(call, p);
    return p;
}

void pending_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct pending_call *p = grpc_call_user(call);

    if (p != NULL)
        p->call = NULL;
}

void pending_free(struct pending_call *p)
{
    if (p->call != NULL)
        grpc_call_set_user(p->call, NULL);
    free(p);
}

void pending_finish(struct pending_call *p, enum grpc_status status, const char *why)
{
    MasterPb__CollectionDeleteResponse empty = MASTER_PB__COLLECTION_DELETE_RESPONSE__INIT;

    if (p->call != NULL && status == GRPC_OK)
        grpc_call_reply(p->call, &empty.base);
    else if (p->call != NULL)
        grpc_call_finish(p->call, status, "%s", why);
    pending_free(p);
}

void pending_done(void *arg, int rc, const char *why)
{
    struct pending_call *p = arg;

    if (rc != DFS_ESTALE || p->call == NULL) {
        pending_finish(p, grpc_status_from_err(rc), why);
        return;
    }
    grpc_call_set_user(p->call, NULL);
    leader_method_forward(p->call, bytes_of(p->message, p->message_bytes));
    free(p);
}
