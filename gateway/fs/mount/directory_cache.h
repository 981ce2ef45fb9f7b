/* The directories on which the mount has a lease, each with its first names in the holder's order.  A directory that leaves the
 * cache loses its lease, and the holder is not told.  Times are those of clock_mono_ms().  Private to this directory; one thread.
 */
#ifndef DFS_GATEWAY_FS_MOUNT_DIRECTORY_CACHE_H
#define DFS_GATEWAY_FS_MOUNT_DIRECTORY_CACHE_H

#include <sys/queue.h>

#include "needle/bytes.h"
#include "needle/hash_table.h"

#define DIRECTORY_NAMES_MAX       131072u /* of one directory */
#define DIRECTORY_CACHE_BYTES_MAX (64u << 20)

struct cached_name {
    uint64_t id;
    uint32_t type; /* the S_IFMT bits */
    uint32_t length;
    char text[]; /* without a NUL */
};

struct cached_directory {
    uint64_t id;
    uint64_t version;           /* of the directory, to which the names belong */
    struct cached_name **names; /* all up to the last of them */
    uint32_t count, cap;
    bool is_complete; /* no name follows those */

    uint64_t exclusive_period, asked_period; /* in which the lease is exclusive, and in which the mount has asked for that; or 0 */

    /* For prefetching. */
    uint32_t with_inodes, with_layouts; /* of the first names, so many have had these fetched */
    bool has_missed_layout, wants_no_inodes, wants_no_layouts;

    /* private */
    struct hash_link link;
    TAILQ_ENTRY(cached_directory) age_link;
};

/* A call of this mount that changes names.  The cache cannot tell what it does to them until its result has arrived. */
struct name_change {
    enum { NAME_IS_ADDED, NAME_IS_REMOVED, NAME_IS_MOVED, NAMES_ARE_EXCHANGED } kind;
    uint64_t directory, old_directory; /* the second only if the name is moved or exchanged */
    const char *name, *old_name;       /* borrowed */
    uint32_t old_name_hashes[2];       /* of a rename: the source, and in an exchange the target */
    uint64_t inode;                    /* that must not be used without a call meanwhile, or 0 */

    /* private */
    bool is_running;
    LIST_ENTRY(name_change) link;
};

struct directory_cache {
    uint64_t epoch;    /* see Feed in fs.proto */
    uint64_t until_ms; /* the leases may be used until then */
    uint64_t clears;   /* how often all of them have ended */

    /* private */
    struct hash_table table;
    TAILQ_HEAD(, cached_directory) by_age; /* the least recently used first */
    size_t bytes;
    LIST_HEAD(, name_change) changes;
};

/* For zeroed memory. */
void directory_cache_init(struct directory_cache *c);
/* Drops all directories, and leaves no memory allocated. */
void directory_cache_clear(struct directory_cache *c);
/* NULL if it is not cached.  A directory is valid until it is dropped or the cache is trimmed. */
struct cached_directory *directory_cache_find(const struct directory_cache *c, uint64_t id);
/* Adds one that is not cached, without names.  NULL: out of memory. */
struct cached_directory *directory_cache_add(struct directory_cache *c, uint64_t id, uint64_t version);
/* Does nothing if it is not cached. */
void directory_cache_drop(struct directory_cache *c, uint64_t id);
/* Makes it the last to be trimmed. */
void directory_cache_touch(struct directory_cache *c, struct cached_directory *d);
/* Drops the least recently used directories beyond DIRECTORY_CACHE_BYTES_MAX. */
void directory_cache_trim(struct directory_cache *c);

/* The number of names before this one.  *is_found says whether the next is that name. */
uint32_t cached_directory_position(const struct cached_directory *d, struct bytes name, bool *is_found);
/* 0: the name is absent, or is not cached. */
uint64_t cached_directory_id_of(const struct cached_directory *d, struct bytes name);
/* Whether the directory's names show if it has this one. */
bool cached_directory_knows(const struct cached_directory *d, struct bytes name);
/* Adds or replaces a name that cached_directory_knows(), or the one that follows the last.  A directory that is full loses its last
 * name.  If memory runs out, it loses all from this one on. */
void directory_cache_set(struct directory_cache *c, struct cached_directory *d, struct bytes name, uint64_t id, uint32_t type);
/* The same for a name that the mount has given to an inode, which therefore needs no fetching. */
void directory_cache_add_own(struct directory_cache *c, struct cached_directory *d, struct bytes name, uint64_t id, uint32_t type);
/* Does nothing if the name is not cached. */
void directory_cache_remove(struct directory_cache *c, struct cached_directory *d, struct bytes name);

/* The change is borrowed until the second function, which may be called repeatedly. */
void directory_cache_begin_change(struct directory_cache *c, struct name_change *change);
void directory_cache_end_change(struct name_change *change);
/* Whether a running change concerns that name, or for NULL any name of the directory. */
bool directory_cache_is_changing(const struct directory_cache *c, uint64_t directory, const char *name);
/* Whether a running change has this `inode`. */
bool directory_cache_is_removing(const struct directory_cache *c, uint64_t inode);
/* Whether a running rename may concern an inode with so many links, which was last found under the name with that hash. */
bool directory_cache_is_renaming(const struct directory_cache *c, uint32_t links, uint32_t name_hash);
/* For how long the lease on the directory may be used, also for that inode unless it is 0.  Returns 0 if there is none. */
uint32_t directory_cache_lease_ms(const struct directory_cache *c, uint64_t directory, uint64_t inode, uint64_t now_ms);

/* Whether this rename may concern such an inode as directory_cache_is_renaming() takes.
 * A file with several links may have been found under another of them last. */
static inline bool name_change_may_rename(const struct name_change *change, uint32_t links, uint32_t name_hash)
{
    return links > 1 || name_hash == change->old_name_hashes[0] || name_hash == change->old_name_hashes[1];
}

static inline struct bytes cached_name_text(const struct cached_name *name)
{
    return bytes_of(name->text, name->length);
}

#endif
