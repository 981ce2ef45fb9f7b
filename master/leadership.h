/* What the master does when it begins to lead, ceases to, or hears of another leader.  Belongs to the master's loop. */
#ifndef DFS_MASTER_LEADERSHIP_H
#define DFS_MASTER_LEADERSHIP_H

#include <stdbool.h>

#include "master/master.h"

/* Whether it may hand out ids and give orders to volume servers. */
static inline bool master_leads(const struct master_server *m)
{
    return m->reign != 0;
}

/* Acts on the group's view: once at the start, and as on_change of group_open().  arg: the master. */
void leadership_update(void *arg);

#endif
