/* Walks one of the leader's lists for a command that acts on its entries.  Blocks; one thread. */
#ifndef DFS_CLI_ADMIN_LIST_WALK_H
#define DFS_CLI_ADMIN_LIST_WALK_H

#include "cli/admin/admin_call.h"

struct list_walk {
    struct admin_target target; /* the list and its filters */
    const char *array;          /* the JSON field that has the entries */
    bool (*take)(void *arg, const json_t *entry); /* returns false to end the walk; it may make calls of its own */
    void *arg;
    bool is_patient;   /* waits some seconds for a leader that does not know all volume servers yet */
    char warning[256]; /* set by the walk: the leader's reason why entries may be missing, or "" */
};

/* Returns 0, or 1 after an error message.  The caller reports the warning. */
int list_walk_run(struct admin *a, struct list_walk *w);

#endif
