/* What commands and gateways know of derived collections (collection_role.h): the values of -collection.
 * Pure; any thread. */
#ifndef DFS_NET_CLUSTER_DERIVED_COLLECTION_H
#define DFS_NET_CLUSTER_DERIVED_COLLECTION_H

#include "net/cluster/collection_role.h"
#include "net/cluster/journal_register.h"

/* The number of derived collections that can have a policy, over all bases. */
#define DERIVED_COLLECTIONS_MAX 256u

/* The value of -collection with which a subvolume follows its file system, and anything else its base. */
#define COLLECTION_NONE "none"

/* A command prints this when it has changed the collection of something that exists. */
#define COLLECTION_AFFECTS_NEW_DATA "This affects only new data. Existing data stays in the collection that it was written to."

/* The role of the collections to which journals of that kind write their bulk data. */
static inline enum collection_role collection_role_for(enum journal_kind kind)
{
    if (kind == JOURNAL_KIND_DISK)
        return COLLECTION_JOURNAL_DATA;
    return kind == JOURNAL_KIND_FS ? COLLECTION_FS : COLLECTION_S3;
}

/* Whether a value of -collection names no collection. */
static inline bool collection_is_none(const char *value)
{
    return value[0] == '\0' || strcmp(value, COLLECTION_NONE) == 0;
}

#endif
