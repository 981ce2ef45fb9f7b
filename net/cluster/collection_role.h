/* The gateway collections: two hold the needles of journals, one the content of S3 objects, and one that of file systems. The
 * masters' Raft log names them, and heartbeat responses pass the names to the volume servers. Any other collection is a user's,
 * whatever it is called. Pure; any thread. */
#ifndef DFS_NET_CLUSTER_COLLECTION_ROLE_H
#define DFS_NET_CLUSTER_COLLECTION_ROLE_H

#include <stdbool.h>
#include <string.h>

enum collection_role {
    COLLECTION_USER,
    COLLECTION_JOURNAL_LOG,  /* roots and small records: nearly all of it is soon garbage */
    COLLECTION_JOURNAL_DATA, /* blobs and large records: deleted ones are punched out of their files */
    COLLECTION_S3,           /* read, vacuumed and scrubbed like a user's files, but deleted only by the gateways */
    COLLECTION_FS,           /* the same for file systems */
};

/* Completes a message that begins with the name of a gateway collection. */
#define COLLECTION_OF_GATEWAYS "holds data of virtual disks, S3 or file systems"
/* A format that takes the name. */
#define COLLECTION_NOT_DELETABLE                                                                                                   \
    "collection '%.100s' " COLLECTION_OF_GATEWAYS ": remove them with `dfs nbd rm`, an S3 client or `dfs fs rm`"

/* A name is NULL or "" until the masters have chosen it. */
struct gateway_collections {
    const char *log, *data, *s3, *fs;
};

static inline enum collection_role collection_role_of(const char *collection, struct gateway_collections names)
{
    if (collection[0] == '\0' || names.log == NULL || names.data == NULL)
        return COLLECTION_USER;
    if (strcmp(collection, names.log) == 0)
        return COLLECTION_JOURNAL_LOG;
    if (strcmp(collection, names.data) == 0)
        return COLLECTION_JOURNAL_DATA;
    if (names.fs != NULL && strcmp(collection, names.fs) == 0)
        return COLLECTION_FS;
    return names.s3 != NULL && strcmp(collection, names.s3) == 0 ? COLLECTION_S3 : COLLECTION_USER;
}

static inline bool collection_holds_journals(enum collection_role role)
{
    return role == COLLECTION_JOURNAL_LOG || role == COLLECTION_JOURNAL_DATA;
}

static inline bool collection_holds_content(enum collection_role role)
{
    return role == COLLECTION_S3 || role == COLLECTION_FS;
}

/* Whether dead records of a volume with this role may have been punched out. */
static inline bool collection_may_have_holes(enum collection_role role)
{
    return role == COLLECTION_JOURNAL_DATA || collection_holds_content(role);
}

#endif
