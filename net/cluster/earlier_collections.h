/* The collections in which a disk may have data from before its collection was changed.  Its root and its register
 * list them in one text of JOURNAL_NAME_MAX bytes, the oldest first.  Each entry is an '@' and the part of the name
 * after the base, so "@@fast" means the base and BASE@fast.  Any text can be read.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_EARLIER_COLLECTIONS_H
#define DFS_NET_CLUSTER_EARLIER_COLLECTIONS_H

#include "net/cluster/journal_register.h"

/* Takes `next` off the list, and adds `previous` unless it is NULL.  Both are derived collections, or "" for the base.
 * The oldest entries go if the text would be too long. */
void earlier_collections_change(char list[JOURNAL_NAME_MAX], const char *previous, const char *next);
/* Sets `out` to the collection at *cursor, or to "" for the base, and advances the cursor, which begins at the text.
 * `base` is the name of the base.  Returns false at the end. */
bool earlier_collections_next(const char **cursor, const char *base, char out[JOURNAL_NAME_MAX]);

struct collection_cursor {
    const char *name, *rest;
    char earlier[JOURNAL_NAME_MAX];
};

/* Sets c.name to reg->collection, and then to each earlier collection of that register. */
#define DISK_COLLECTIONS_EACH(c, reg, base)                                                                                        \
    for (struct collection_cursor c = {.name = (reg)->collection, .rest = (reg)->earlier_collections}; (c).name != NULL;           \
         (c).name = earlier_collections_next(&(c).rest, base, (c).earlier) ? (c).earlier : NULL)

#endif
