/* Keeps the lists true when machines move, return or are reinstalled (master/machines/DESIGN.md).  Runs on the master's loop. */
#ifndef DFS_MASTER_ADMIN_MACHINE_UPKEEP_H
#define DFS_MASTER_ADMIN_MACHINE_UPKEEP_H

#include "master/machines/machines.h"
#include "master/repair/repair.h"

/* Call it after machines_sweep(). */
void machines_upkeep(struct machines *m, struct repair *r);

#endif
