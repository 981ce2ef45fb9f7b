/* The texts that name clusters and data directories: "0b6c1d8e-5f0a-4c39-9d27-3e1f6a7b8c90".  Any thread. */
#ifndef DFS_NET_CLUSTER_UUID_H
#define DFS_NET_CLUSTER_UUID_H

#include <stdbool.h>

#include "needle/bytes.h"

#define UUID_BYTES 36u

/* A random one (version 4), and a closing zero. */
void uuid_new(char out[UUID_BYTES + 1]);
/* Whether text is so long, of hex digits and '-' alone: whoever made it, it can stand in a file or a message as it is. */
bool uuid_is_text(struct bytes text);

/* A cluster that is recovered from what one master has left gets an id that names the old one, and all before that: it has
 * version 8, and its last twelve digits are the time in milliseconds, or more.  So of two recoveries of one cluster the later
 * succeeds the earlier, too.  `id` is changed in place. */
void uuid_make_successor(char id[UUID_BYTES + 1]);
/* Whether `id` came of `old` so, in one step or several.  False for equal ones, and for texts that are no ids. */
bool uuid_succeeds(const char *id, const char *old);

#endif
