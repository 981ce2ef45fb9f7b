/* The UUIDs of clusters and data directories, as text: "0b6c1d8e-5f0a-4c39-9d27-3e1f6a7b8c90".  Any thread. */
#ifndef DFS_NET_CLUSTER_UUID_H
#define DFS_NET_CLUSTER_UUID_H

#include "needle/bytes.h"

#define UUID_BYTES 36u

/* Writes a random one (version 4), NUL-terminated. */
void uuid_new(char out[UUID_BYTES + 1]);
/* The same for the placeholder of a released data directory.  Those of release 0.2.0 cannot be told from a directory's. */
void uuid_new_placeholder(char out[UUID_BYTES + 1]);
bool uuid_is_placeholder(const char *uuid);
/* Whether text has that length and only hex digits and '-', so that it is safe in a file or a message. */
bool uuid_is_text(struct bytes text);

/* Changes `id`, in place, into the id of a cluster that is recovered from it.  That id identifies the old one and all its
 * predecessors: it has version 8, and its last twelve digits are the time in milliseconds, or more.  So of two recoveries of one
 * cluster, the later also succeeds the earlier. */
void uuid_make_successor(char id[UUID_BYTES + 1]);
/* Whether `id` was derived from `old` in that way, in one step or several.  False for equal or invalid ids. */
bool uuid_succeeds(const char *id, const char *old);
/* Whether `id` equals or succeeds `old`. */
bool uuid_continues(const char *id, const char *old);
/* Whether either id continues the other, so that both name one cluster, before or after a recovery. */
bool uuid_is_same_cluster(const char *a, const char *b);

#endif
