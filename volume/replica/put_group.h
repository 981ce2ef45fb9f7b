/* Combines small puts (writes of a file) that go to the same peer, the server of another replica, into one request. Such a request
 * is called a group (group_format.h), and takes the puts that arise in one pass of an event loop.
 *
 * A group is only a transport. Each put remains a call of its own (replica_call.h), which gets its own result, or else the failure
 * of the whole request, and treats either as it would without a group. Puts share a group if their requests would have the same
 * recipient, volume, replica set generation, durability and tenant. Any number of groups may be in flight. Each HTTP loop has its
 * own struct put_groups, which only that loop's thread uses. */
#ifndef DFS_VOLUME_REPLICA_PUT_GROUP_H
#define DFS_VOLUME_REPLICA_PUT_GROUP_H

struct put_groups;
struct replica_call;
struct vs_loop;

int put_groups_new(struct vs_loop *l, struct put_groups **out); /* creates the state of one loop; 0 or DFS_ENOMEM */
/* put_groups_stop() sends the groups that are still open, and must precede stopping the loop's HTTP client. Call both functions
 * after the loop has ended; NULL is allowed. */
void put_groups_stop(struct put_groups *groups);
void put_groups_free(struct put_groups *groups);

/* Adds a call, whose peer must accept groups, to a group, and ends the call later with replica_call_end(). Returns false instead if
 * the call needs a request of its own. With `fresh`, the call must not be sent on a pooled connection. */
bool put_groups_add(struct put_groups *groups, struct replica_call *call, bool fresh);

#endif
