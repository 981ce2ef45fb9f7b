/* Resolves the names by which an operator refers to a volume server and to one of its data directories.  Runs on the master's
 * loop. */
#ifndef DFS_MASTER_TOPOLOGY_DISK_NAME_H
#define DFS_MASTER_TOPOLOGY_DISK_NAME_H

#include "master/topology/disk_report.h"
#include "master/topology/topology.h"
#include "net/text/reporter.h"

/* Each returns NULL after reporting one sentence that names the cause. */

/* Finds a server, which may be down, by "host:port" or by its own name. */
struct data_node *disk_name_server(struct topology *t, const char *name, const struct reporter *why);
/* Finds a directory by its absolute path or its number.  The result is valid until the server's next heartbeat. */
const struct disk_report *disk_name_dir(const struct data_node *n, const char *name, const struct reporter *why);

#endif
