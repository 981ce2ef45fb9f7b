/* Maps the error code of an assign to a gRPC status and a reason code. */
#include "master/assign/assign_error.h"

#include <stdio.h>
#include <string.h>

#include "master/lookup.h"
#include "master/master.h"
#include "needle/err.h"
#include "net/health/quota_error.h"
#include "net/wire_phrases.h"

/* Whether servers were lost recently, so that slots and volumes may return.  After a lost state or a migration from SeaweedFS
 * their number is unknown, and once the warm-up is over no more are expected. */
static bool servers_were_lost(const struct master_server *m)
{
    return m->fewer_since_ms != 0 && sequencer_servers(m->sequencer) != SEQUENCER_SERVERS_UNKNOWN;
}

/* Whether a server is stopping or unresponsive.  It will soon be usable again, or count as lost. */
static bool a_server_is_avoided(const struct master_server *m)
{
    for (const struct data_node *n = m->topology.nodes; n != NULL; n = n->next)
        if (n->up && n->avoided != NULL)
            return true;
    return false;
}

static bool more_to_come(const struct master_server *m)
{
    return servers_were_lost(m) || a_server_is_avoided(m) || lookup_may_miss(m);
}

static void say_try_again(struct assign *a)
{
    size_t n = strlen(a->reason);

    a->http_status = 503;
    snprintf(a->reason + n, sizeof a->reason - n, "; " WIRE_TRY_AGAIN);
}

static struct assign_error judge(const struct assign *a, int rc)
{
    const struct master_server *m = a->master;

    switch (rc) {
    case DFS_ECANCELLED:
        return (struct assign_error){GRPC_UNAVAILABLE, "stopping"};
    case DFS_ENOTFOUND: /* no server matches the filter */
        if (lookup_may_miss(m))
            return (struct assign_error){GRPC_UNAVAILABLE, "starting"};
        return (struct assign_error){servers_were_lost(m) ? GRPC_RESOURCE_EXHAUSTED : GRPC_INVALID_ARGUMENT, "place"};
    case DFS_ETIMEOUT:
        if (lookup_may_miss(m))
            return (struct assign_error){GRPC_UNAVAILABLE, "starting"};
        return (struct assign_error){GRPC_RESOURCE_EXHAUSTED, "growing"};
    case DFS_ENOSPC:
        if (a->http_status == 503 || more_to_come(m))
            return (struct assign_error){GRPC_RESOURCE_EXHAUSTED, "growing"};
        return (struct assign_error){GRPC_FAILED_PRECONDITION, "slots"};
    case DFS_ENOVOLUME: /* see assign.needs_writable */
        if (lookup_may_miss(m))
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
