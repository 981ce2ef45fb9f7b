/* If disks fill before their volumes do, no new volume corrects the choice of servers.  The room of the others is then
 * stranded, because each replica needs another server.  Runs on the master's loop. */
#ifndef DFS_MASTER_ASSIGN_STRANDED_ROOM_H
#define DFS_MASTER_ASSIGN_STRANDED_ROOM_H

#include "master/assign/volume_growth.h"

/* Whether the layout has replicas and a choice of servers, and so few disks that the room of one matters. */
bool stranded_room_is_possible(const struct volume_layout *l);
/* Whether a new volume would prevent that.  If so, `where` is narrowed to a server, whose name it borrows.
 * Walks all servers. */
bool stranded_room_wants_volume(struct grower *g, struct volume_layout *l, struct placement_filter *where);
/* How much a gateway should write to the volume before it lets the masters choose again.  UINT64_MAX if that does not
 * matter, because there are no other servers, or its own have ample room. */
uint64_t stranded_room_max_bytes(const struct topo_volume *v);

#endif
