/* The calls by which a machine gets the cluster's secrets from the masters (master/machines/DESIGN.md).  They need no cluster key.
 * All block; any thread. */
#ifndef DFS_CLI_MACHINE_KEY_CLIENT_H
#define DFS_CLI_MACHINE_KEY_CLIENT_H

#include "master/machines/dfs_key.h"

#define JOIN_WHY_MAX 1024u

struct join_request {
    const char *token;
    const char *path; /* of dfs.key; its directory is created if need be */
    const char *name; /* of this machine: a host, or "host:port" of its daemon */
    bool can_run_master;
    uint32_t patience_ms;  /* for a leader; each master is asked at least once */
    const char *data_dirs; /* of its volume server, with commas between; or "" */
};

/* Stores a key pair unless the file has one, joins, and stores the secrets, so it can be repeated after a crash.  *out is the new
 * file.  DFS_EINVAL: that is no token.  DFS_EDENIED: the cluster rejects the token, or the machine's data of another cluster, and
 * no new file is left.  DFS_EUNAVAILABLE; an error of dfs_key_write(). */
int machine_join(const struct join_request *r, struct dfs_key *out, char why[JOIN_WHY_MAX]);

struct fetch_request {
    const char *masters; /* are asked in addition to those of the file; may be "" */
    bool is_hasty;       /* the first master that knows nothing newer ends the wait for the others */
};

/* Asks the masters for a later generation, and puts it into *k, which may then be that of a removed machine.  Writes no file.
 * DFS_EAGAIN: there is none.  DFS_EDENIED: no master knows the machine.  DFS_ECORRUPT: they disagree.  DFS_EUNAVAILABLE. */
int machine_fetch(const struct fetch_request *r, struct dfs_key *k, char why[JOIN_WHY_MAX]);

#endif
