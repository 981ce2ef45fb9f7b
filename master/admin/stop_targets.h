/* Resolves what an operator wants to stop into daemons.  An address means the whole process that has it.  A host means all
 * daemons on it.  A rack or a data center means its volume servers' processes, and the hosts that have no server outside
 * it.  Runs on the master's loop; the targets are valid for the current step of that loop. */
#ifndef DFS_MASTER_ADMIN_STOP_TARGETS_H
#define DFS_MASTER_ADMIN_STOP_TARGETS_H

#include "net/addr.h"
#include "net/cluster/id_table.h"
#include "net/text/reporter.h"

struct data_node;

/* Distinct texts.  Zeroed, it is empty.  The owner frees `all`. */
struct address_list {
    char (*all)[ADDR_TEXT_MAX];
    uint32_t count, cap;
};

struct stop_server {
    uint32_t number;
    const struct data_node *node; /* up or down */
};

/* To initialize it, set `master` and zero the rest. */
struct stop_targets {
    struct stop_checker *checker;
    struct id_table servers; /* of struct stop_server */
    struct address_list addresses, hosts;
    bool has_rack, has_data_center; /* a whole one was added */
};

/* Adds the text unless the list has it.  DFS_ENOMEM. */
int address_list_add(struct address_list *l, const char *text);
/* Whether the address is "host:port" with that host. */
bool address_is_on(const char *address, const char *host);

/* These return DFS_ENOMEM, or DFS_ENOTFOUND or DFS_EINVAL after reporting one sentence. */
int stop_targets_add_server(struct stop_targets *t, const struct data_node *n);
/* The name is a host, a volume server's own name, or the "host:port" of a volume server, a master or a gateway. */
int stop_targets_add_name(struct stop_targets *t, const char *name, const struct reporter *why);
/* One of the two names may be "". */
int stop_targets_add_domain(struct stop_targets *t, const char *data_center, const char *rack, const struct reporter *why);
/* Adds all of `other`, and the daemons whose planned stop is pending. */
int stop_targets_add_with_planned(struct stop_targets *t, const struct stop_targets *other);
void stop_targets_release(struct stop_targets *t);

/* Whether the volume server, which may be NULL, is among the targets. */
bool stop_targets_have_server(const struct stop_targets *t, const struct data_node *n);
/* The same for any daemon at "host:port". */
bool stop_targets_have_address(const struct stop_targets *t, const char *address);
/* Whether they include the whole host of that address. */
bool stop_targets_have_host(const struct stop_targets *t, const char *address);
/* Whether the master at that address stops with one of their volume servers, in its process or on its host. */
bool stop_targets_have_server_beside(const struct stop_targets *t, const char *master);

#endif
