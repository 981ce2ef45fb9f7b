/* The gateway collections: two hold the needles of journals, and one holds the content of S3 objects. The masters' Raft log names
 * them, and heartbeat responses pass the names to the volume servers. Any other collection is a user's, whatever it is called.
 * Pure; any thread. */
#ifndef DFS_NET_CLUSTER_COLLECTION_ROLE_H
#define DFS_NET_CLUSTER_COLLECTION_ROLE_H

#include <stdbool.h>
#include <string.h>

enum collection_role {
    COLLECTION_USER,
    COLLECTION_JOURNAL_LOG,  /* roots and small records: nearly all of it is soon garbage */
    COLLECTION_JOURNAL_DATA, /* blobs and large records: deleted ones are punched out of their files */
    COLLECTION_S3,           /* read, vacuumed and scrubbed like a user's files, but deleted only by the gateways */
};

/* Completes a message that begins with the name of a gateway collection. */
#define COLLECTION_OF_GATEWAYS "holds data of virtual disks or S3"
/* A format that takes the name. */
#define COLLECTION_NOT_DELETABLE                                                                                                   \
    "collection '%.100s' " COLLECTION_OF_GATEWAYS ": remove disks with `dfs nbd rm`, and buckets with an S3 client"

/* A name is NULL or "" until the masters have chosen it. */
struct gateway_collections {
    const char *log, *data, *s3;
};

static inline enum collection_role collection_role_of(const char *collection, struct gateway_collections names)
{
    if (collection[0] == '\0' || names.log == NULL || names.data == NULL)
        return COLLECTION_USER;
    if (strcmp(collection, names.log) == 0)
        return COLLECTION_JOURNAL_LOG;
    if (strcmp(collection, names.data) == 0)
        return COLLECTION_JOURNAL_DATA;
    return names.s3 != NULL && strcmp(collection, names.s3) == 0 ? COLLECTION_S3 : COLLECTION_USER;
}

static inline bool collection_holds_journals(enum collection_role role)
{
    return role == COLLECTION_JOURNAL_LOG || role == COLLECTION_JOURNAL_DATA;
}

#endif
