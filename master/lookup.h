/* Where a volume is, and whether the master can know that yet.  From memory; belongs to the master's loop. */
#ifndef DFS_MASTER_LOOKUP_H
#define DFS_MASTER_LOOKUP_H

#include "master/topology/topology.h"

struct master_server;

/* The volume's part of an id as clients spell it: "3" of "3", "3,01637037d6.jpg", "/3/01637037d6/name.jpg", "3%2C01637037d6".
 * Points into the text. */
struct bytes lookup_volume_part(struct bytes text);

/* text: a volume id, or a whole file id in any of these spellings.  0 and *out; DFS_EINVAL: no id; DFS_ENOTFOUND: no such volume,
 * or none in that collection (when one is named); DFS_EAGAIN instead, with *volume_id, while lookup_may_miss(). */
int lookup_volume(struct master_server *m, struct bytes text, struct bytes collection, uint32_t *volume_id,
                  struct topo_volume **out);

/* The master has just started, and servers that were there before have not come yet: all that it says of the whole cluster may be
 * incomplete. */
bool lookup_starting(const struct master_server *m);
/* Whether there may be volumes that no server has reported yet, because the master has just started or a server is opening its
 * volumes.  One that is not known must not be answered with "not found" then. */
bool lookup_may_miss(const struct master_server *m);

/* The text of the answer in that case.  Its words make clients of SeaweedFS ask again. */
#define LOOKUP_STARTING "the master has just started and may not know it yet: it is unavailable, try again"

#endif
