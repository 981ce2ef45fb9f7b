/* The in-memory state of a volume's version table.  It belongs to a *generation*: the volume's open data file (.dat) and its map.
 *
 * That table is a side file which caches the cookie, checksum and time of each record.  Only files/version_table.c uses these
 * fields.  They are defined in this lower layer because the generation allocates and frees them.  Any thread. */
#ifndef DFS_VOLUME_ENGINE_CORE_VERSION_STATE_H
#define DFS_VOLUME_ENGINE_CORE_VERSION_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

/* Whether the table's file has been checked against this generation's .dat, and whether it was found to describe that .dat. */
enum trust { TRUST_UNKNOWN, TRUST_GIVEN, TRUST_DENIED };

struct version_table {
    _Atomic(enum trust) trust; /* only the writer thread changes the file, and only once this is no longer TRUST_UNKNOWN */
    pthread_mutex_t lock;      /* guards pending and pending_count, which only the writer changes; never held over a file call */
    uint8_t *pending;          /* a page of entries that are not in the file yet, or NULL */
    uint32_t pending_count;
};

/* Returns the state of a table whose file has not been checked yet, or NULL if there is no memory. */
struct version_table *version_table_new(void);
/* Frees the state.  Entries that are only in memory are lost. */
void version_table_free(struct version_table *t);

#endif
