/* The gateway collections: two hold the needles of journals, one the content of S3 objects, and one that of file systems. The
 * masters' Raft log names them, and heartbeat responses pass the names to the volume servers.
 *
 * A derived collection, BASE@NAME, has the role of its base and a policy of its own.  A bucket, file system, subvolume or disk
 * names one to get other disks or another redundancy.  Any other collection is a user's, whatever it is called.
 * Pure; any thread. */
#ifndef DFS_NET_CLUSTER_COLLECTION_ROLE_H
#define DFS_NET_CLUSTER_COLLECTION_ROLE_H

#include <string.h>

/* The longest parts of a derived collection's name, before and after the '@'. */
#define COLLECTION_BASE_MAX   62u
#define COLLECTION_SUFFIX_MAX 64u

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

/* Whether the name has the form BASE@NAME, where both parts are letters, digits, '_', '-' and '.' within the limits above.
 * BASE must be a name that the masters might choose, but need not be the one that they have chosen. */
bool collection_is_derived(const char *collection);
/* Whether the collection is `base` or is derived from it.  False if `base` is NULL or "". */
bool collection_has_base(const char *collection, const char *base);
/* A derived collection has the role of its base.  The log collection has none. */
enum collection_role collection_role_of(const char *collection, struct gateway_collections names);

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
