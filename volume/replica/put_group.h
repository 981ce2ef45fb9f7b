/* Sends the small puts that one loop step has for a peer as one request, which is called a group (group_format.h).
 *
 * A group is only a transport.  Each put remains a call of its own (replica_call.h), which gets its own result, or else the
 * failure of the whole request, and treats either as it would without a group.  Puts share a group if their requests would have the
 * same recipient, volume, generation, durability and tenant.  Any number of groups may be in flight.
 * Each HTTP loop has its own, which only that loop's thread uses. */
#ifndef DFS_VOLUME_REPLICA_PUT_GROUP_H
#define DFS_VOLUME_REPLICA_PUT_GROUP_H

struct put_groups;
struct replica_call;
struct vs_loop;

int put_groups_new(struct vs_loop *l, struct put_groups **out); /* DFS_ENOMEM */
/* Call these two after the loop has ended; NULL is allowed.  The first must precede the stop of the loop's HTTP client. */
void put_groups_stop(struct put_groups *groups);
void put_groups_free(struct put_groups *groups);

/* Takes a call to a peer that accepts groups, and ends it asynchronously with replica_call_end().  Returns false if it needs a
 * request of its own.  fresh: it must not use a kept connection. */
bool put_groups_add(struct put_groups *groups, struct replica_call *call, bool fresh);

#endif
