/* The state of a volume server and of a data directory, which the lists and the status page present.  Runs on the master's loop. */
#ifndef DFS_MASTER_INVENTORY_NODE_STATE_H
#define DFS_MASTER_INVENTORY_NODE_STATE_H

#include "master/topology/disk_report.h"
#include "net/health/findings.h"

struct data_node;
struct inventory;

#define STATE_BIT(state) (1u << (state))
#define STATE_WORDS_MAX  128u

enum node_state {
    NODE_UP,
    NODE_STARTING,
    NODE_UNRESPONSIVE,
    NODE_DOWN,
    NODE_REJECTED,
    NODE_LEADER,
    NODE_STANDBY,
    NODE_MAINTENANCE,
    NODE_DRAINING,
    NODE_DRAINED,
};

/* The states of a report come first. */
enum disk_entry_state { DISK_DOWN = DISK_REPORT_UNKNOWN + 1, DISK_DRAINING, DISK_DRAINED };

/* Those enums index these, which end with a NULL. */
extern const char *const node_state_names[], *const disk_state_names[];

struct state_row {
    uint32_t states;             /* a STATE_BIT() for each that applies */
    const char *problem;         /* of a server: the worst one in a few static words, or NULL */
    enum severity severity;      /* of `words` */
    char words[STATE_WORDS_MAX]; /* what an operator most needs to know */
    bool is_measured;            /* its volumes and its space are known */
};

/* `all` is the list of the cluster.  n is NULL for a server that is known only from the log.  A server's complaints about a faulty
 * node do not count. */
struct state_row state_of_server(const struct inventory *inventory, const struct findings *all, const struct data_node *n);
/* d->path is NULL for a server that reports only the uuids of its directories. */
struct state_row state_of_disk(struct inventory *inventory, const struct findings *all, const struct data_node *n,
                               const struct disk_report *d);

#endif
