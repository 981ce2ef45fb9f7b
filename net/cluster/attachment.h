/* The rules for a disk's attachment (struct attachment), which says whose guest may use the disk.  The leader applies them, and
 * gateways and commands read the result.  master/journals/DESIGN.md explains them, and tests/model/attachment.c checks them.
 * Pure; any thread. */
#ifndef DFS_NET_CLUSTER_ATTACHMENT_H
#define DFS_NET_CLUSTER_ATTACHMENT_H

#include "net/cluster/journal_register.h"

enum attachment_role {
    ROLE_NONE,
    ROLE_ATTACHED, /* its clients may read and write */
    ROLE_TARGET,   /* of a migration, and its guest has connected; it may read, and must be attached before it writes */
};

/* A gateway has a role only under the id and the text with which it got it.  A client needs only its id. */
enum attachment_role attachment_role(const struct attachment *a, const struct gateway_name *gateway);
/* Whether the client has a role, and no later connection than this one is recorded. */
bool attachment_is_current(const struct attachment *a, const struct gateway_name *client);
/* Whether a guest has the disk. */
bool attachment_is_active(const struct attachment *a);
/* Whether a client that has named itself has the disk. */
bool attachment_has_client(const struct attachment *a);
/* Whether two gateways have clients of the disk, and pass its lease between them. */
bool attachment_is_shared(const struct attachment *a);
/* Whether the gateway is the target of a migration, whether its guest has connected or not.  A client is admitted by its
 * host. */
bool attachment_admits(const struct attachment *a, const struct gateway_name *gateway);
/* The gateway's fence, or NULL.  A relay needs none, because its reconnect never takes a disk.  A client without an id stands for
 * all of its host. */
const struct attachment_fence *attachment_find_fence(const struct attachment *a, const struct gateway_name *gateway);
/* Whether the fenced gateway's guest asks for the disk under this name. */
bool attachment_fence_covers(const struct attachment_fence *fence, const char *disk_name);

/* Applies the event to *a, and increments its serial if the change must be logged.  disk_name: the disk's present name.
 * DFS_EDENIED: the rules forbid it.  DFS_EBUSY: a migration is in the way.  *a is then unchanged. */
int attachment_apply(struct attachment *a, enum attachment_event event, const struct gateway_name *gateway, const char *disk_name);
/* Removes the gateway's fence, if it has one. */
void attachment_lift_fence(struct attachment *a, const struct gateway_name *gateway);

/* The gateway that serves the disk's guest.  For a client it is the holder, and has no id. */
struct gateway_name attachment_gateway_of(const struct journal_register *reg);
/* Whether an operator's text means the gateway: it is the whole name, its address or socket, its host, or host:port. */
bool gateway_name_matches(const struct gateway_name *gateway, const char *text);

#endif
