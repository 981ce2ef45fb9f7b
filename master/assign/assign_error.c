/* Maps the error code of an assign to a gRPC status and a reason code. */
#include "master/assign/assign_error.h"

#include <stdio.h>
#include <string.h>

#include "master/lookup/lookup.h"
#include "master/policy/missing_servers.h"
#include "needle/err.h"
#include "net/health/quota_error.h"
#include "net/wire_phrases.h"

static void say_try_again(struct assign *a)
{
    size_t n = strlen(a->reason);

    a->http_status = 503;
    snprintf(a->reason + n, sizeof a->reason - n, "; " WIRE_TRY_AGAIN);
}

static struct assign_error judge(const struct assign *a, int rc)
{
    const struct assigner *assigner = a->assigner;

    switch (rc) {
    case DFS_ECANCELLED:
        return (struct assign_error){GRPC_UNAVAILABLE, "stopping"};
    case DFS_ENOTFOUND: /* no server matches the filter */
        if (lookup_may_miss(assigner->lookups))
            return (struct assign_error){GRPC_UNAVAILABLE, "starting"};
        return (struct assign_error){
            missing_servers_were_lost(assigner->policies) ? GRPC_RESOURCE_EXHAUSTED : GRPC_INVALID_ARGUMENT, "place"};
    case DFS_ETIMEOUT:
        if (lookup_may_miss(assigner->lookups))
            return (struct assign_error){GRPC_UNAVAILABLE, "starting"};
        return (struct assign_error){GRPC_RESOURCE_EXHAUSTED, "growing"};
    case DFS_ENOSPC:
        if (a->http_status == 503 ||
            missing_servers_are_expected(assigner->policies, a->layout != NULL ? a->layout->collection : NULL))
            return (struct assign_error){GRPC_RESOURCE_EXHAUSTED, "growing"};
        return (struct assign_error){GRPC_FAILED_PRECONDITION, "slots"};
    case DFS_ENOVOLUME: /* see assign.needs_writable */
        if (lookup_may_miss(assigner->lookups))
            return (struct assign_error){GRPC_UNAVAILABLE, "starting"};
        return (struct assign_error){GRPC_FAILED_PRECONDITION, "slots"};
    case DFS_EDENIED:
        return (struct assign_error){GRPC_FAILED_PRECONDITION, QUOTA_ERROR_REASON};
    case DFS_EBUSY:
        return (struct assign_error){GRPC_RESOURCE_EXHAUSTED, "busy"};
    case DFS_ENOMEM:
        return (struct assign_error){GRPC_RESOURCE_EXHAUSTED, "memory"};
    case DFS_EUNAVAILABLE: /* its disk is full or failed, which may pass; the connection is fine */
        return (struct assign_error){GRPC_RESOURCE_EXHAUSTED, "state"};
    case DFS_EINVAL:
    case DFS_ETOOBIG:
        return (struct assign_error){GRPC_INVALID_ARGUMENT, "parameter"};
    default:
        return (struct assign_error){GRPC_UNKNOWN, "failed"};
    }
}

struct assign_error assign_error_of(struct assign *a, int rc)
{
    struct assign_error r = judge(a, rc);

    if (rc == DFS_ENOTFOUND && a->http_status == 503) /* the reason ends with LOOKUP_STARTING */
        return r;
    if (r.grpc == GRPC_RESOURCE_EXHAUSTED || r.grpc == GRPC_UNAVAILABLE)
        say_try_again(a);
    return r;
}
