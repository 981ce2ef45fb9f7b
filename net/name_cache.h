/* The last result for each name that the process has looked up, so that a name server that hangs delays no failover.
 *
 * Every lookup still asks the name server, because a restarted container may have a new address.  But for a name that has been
 * resolved before, the query runs on a thread of its own, and the caller gets the last result if the new one takes more than
 * NAME_PATIENCE_MS.  While any query is that late, such callers do not wait at all.  Known addresses also stay valid when the name
 * server fails, but not when it denies that the name exists.  addr_look_up() uses this.  Any thread but a loop. */
#ifndef DFS_NET_NAME_CACHE_H
#define DFS_NET_NAME_CACHE_H

#include "net/addr.h"

#define NAME_PATIENCE_MS 200u
#define NAME_FIRST_MS    1000u
#define NAMES_MAX        16384u /* further names are not remembered */

/* What to do about a name whose addresses are not known. */
enum name_wait {
    NAME_WAIT_FULLY,
    NAME_WAIT_BRIEFLY, /* up to NAME_FIRST_MS for its first query, which continues for later callers */
};

/* Writes the name's numeric addresses, with commas between them.  DFS_ENOTFOUND, DFS_EAGAIN (the name server), DFS_ENOMEM. */
int name_cache_look_up(const char *name, enum name_wait wait, char hosts[ADDR_HOST_MAX + 1]);

/* addr_look_up() with NAME_WAIT_BRIEFLY, for a thread that others depend on and that asks again later. */
int addr_look_up_briefly(struct addr *a);
/* Asks the name server, however long that takes.  Results as above, or DFS_EIO if the query itself has failed.
 * Only name_cache.c calls it. */
int addr_query(const char *name, char hosts[ADDR_HOST_MAX + 1]);

#endif
