/* The thread that keeps this process's keys current.  It reports to the leader, fetches each new generation, and keeps dfs.key and
 * the process's copy of it equal (master/machines/DESIGN.md).  It is never joined, because a disk may hang. */
#ifndef DFS_CLI_MACHINE_KEY_AGENT_H
#define DFS_CLI_MACHINE_KEY_AGENT_H

#include <limits.h>

#include "master/machines/dfs_key.h"
#include "net/client/master_lists.h"

struct key_agent_options {
    char masters[MASTER_LIST_MAX];
    char name[ADDR_TEXT_MAX];       /* of the process, for the leader */
    char own_master[ADDR_TEXT_MAX]; /* "host:port" of the master that it runs, or "" */
    char spare_path[PATH_MAX];      /* of a second copy of the file, on another disk; or "" */
    bool is_daemon;                 /* it confirms only what it has flushed, and asks to be listed if it has no file */
    bool writes_file;
    bool has_new_key;       /* a recovery has replaced a lost key, so the spare copy has nothing in common with the file */
    bool copies_local_file; /* while it has no key, it takes that of another local daemon */
};

/* Copies the options.  Main thread, before key_agent_start(). */
void key_agent_configure(const struct key_agent_options *o);
/* Does nothing unless it is configured.  Main thread, after any fork().  0 or DFS_ENOTHREAD. */
int key_agent_start(void);
/* For a command that has got its key late: starts the thread if key_agent_start() has been called. */
void key_agent_resume(void);
/* When the cluster has removed this machine, or 0.  Any thread. */
uint64_t key_agent_removed_s(void);

/* Whether the process may use these keys: the operator has configured none, or they have replaced that one.  Any thread. */
bool key_agent_may_use(const struct shared_secrets *s);
/* Makes *out a copy of another local daemon's file, which belongs to the same machine.  Blocks. */
bool key_agent_copy_local(const char *masters, struct dfs_key *out);

#endif
