/* How much danger a volume is in, judged from the heartbeats alone, so that every master can tell.  Runs on the master's loop. */
#ifndef DFS_MASTER_INVENTORY_VOLUME_SEVERITY_H
#define DFS_MASTER_INVENTORY_VOLUME_SEVERITY_H

#include "master/topology/topology.h"
#include "net/health/findings.h"

/* Whether its only replica is read-only, on a server that reports missing or broken files. */
bool volume_may_be_lost(const struct topo_volume *v);
/* At risk if fewer of its replicas respond than its replication asks for, and unreadable if none does or it may be lost. */
enum severity volume_severity(const struct topo_volume *v);

#endif
