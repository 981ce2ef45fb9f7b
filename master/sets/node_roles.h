/* Finds the master and the gateways that share a process with a volume server, and derives from the verdicts which gateways may
 * hold partitions.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_NODE_ROLES_H
#define DFS_MASTER_SETS_NODE_ROLES_H

#include "master/sets/node_health.h"
#include "master/sets/soft_state.h"

struct faulty_gateways;

/* The server whose process runs that daemon, or NULL.  An address may have passed to another process, so only a server whose
 * process is known to run counts. */
const struct session *node_roles_find(const struct controller *controller, enum own_daemon daemon, const char *address);
/* The incarnation of the master that the server has last named as its own; 0 unless that master is up. */
uint64_t node_roles_master_incarnation(const struct raft_view *view, const struct data_node *n);
/* Whether the server's heartbeats arrive, or the master in the process that has sent the last ones is up. */
bool node_roles_is_running(const struct session *session);
/* Whether it was known both to run and to be faulty within the last few seconds. */
bool node_roles_was_faulty_lately(const struct session *session);
/* A gateway in the server's process that its peers have shown to be faulty, or NULL.  Valid until the next review. */
const struct linked_gateway *node_roles_faulty_gateway(const struct session *session);
/* Whether the leader gives that gateway no lease. */
bool node_roles_excludes_gateway(const struct controller *controller, enum gateway_service service, const char *address);
/* Whether the gateway is in the list of the faulty ones. */
bool faulty_gateways_has(const struct faulty_gateways *f, const char *address);
/* Judges the gateways, and sets controller->faulty_gateways and controller->excluded_servers.  Call it after each tick's
 * links_review(). */
void node_roles_review_gateways(struct controller *controller);

static inline enum own_daemon daemon_of_service(enum gateway_service service)
{
    return service == SERVICE_FS ? OWN_FS : OWN_S3;
}

#endif
