/* The state and statistics of a volume, as the storage engine copies them out for the volume server.
 *
 * The server never sees struct volume itself. A request gets the small struct volume_facts from store_volume_facts(), and reports
 * get struct volume_info from store_volume_info() or store_snapshot(). Both are copies, so they may be out of date at once. A
 * volume's files are its data (.dat), its index (.idx) and its settings (.vif). */
#ifndef DFS_VOLUME_ENGINE_VOLUME_INFO_H
#define DFS_VOLUME_ENGINE_VOLUME_INFO_H

#include <stdint.h>

#include "needle/collection.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"
#include "net/cluster/collection_role.h"

/* Reasons why a volume rejects writes; the bits of no_write. */
enum volume_no_write {
    VOLUME_LOADING = 1 << 0,      /* not opened yet; requests get status 503 */
    VOLUME_SEALED = 1 << 1,       /* full: it has grown too far beyond the size limit, or to the largest offset */
    VOLUME_MARKED = 1 << 2,       /* marked read-only (persisted in .vif) */
    VOLUME_DAMAGED = 1 << 3,      /* opening found damage that it must not repair, so the volume is read-only */
    VOLUME_FLUSH_FAILED = 1 << 4, /* a flush failed, so the end of the .dat may not be on the disk */
    VOLUME_DISK_LOW = 1 << 5,     /* the directory is below its free-space threshold */
    VOLUME_OFFLINE = 1 << 6,      /* the files or the directory are missing */
    VOLUME_BROKEN = 1 << 7,       /* could not be opened at all: requests get status 500, and the files are untouched */
    VOLUME_CLOSING = 1 << 8,      /* server is stopping or the volume is being deleted */
    VOLUME_UNMOUNTED = 1 << 9,    /* closed by an operator; files kept */
    VOLUME_MARKED_PUTS = 1 << 10, /* marked to accept only deletes (persisted in .vif) */
    VOLUME_PROTECTED = 1 << 11,   /* .dat or .idx has no write permission; also DAMAGED if it was opened that way */
    VOLUME_READ_FAILED = 1 << 12, /* too many consecutive read errors (persisted in .vif as read-only): gen_read.h */
    VOLUME_TIME_AHEAD = 1 << 13,  /* only in volume_info: a replica has a timestamp too late for any new write to exceed */
    /* The next two describe the directory's disk, and are added only to the copies in volume_info and volume_facts. */
    VOLUME_DISK_STALLED = 1 << 14, /* the disk hangs: no new file ids are assigned, but incoming writes wait for it */
    VOLUME_DISK_FAILED = 1 << 15,  /* the disk has failed: writes and deletes are rejected, and the replica is replaced */
    VOLUME_MOVING = 1 << 16,       /* moved here from another directory; the masters have yet to confirm the move */
};

/* The bits of no_write with which an open volume is still read, but accepts neither uploads nor deletes. */
#define VOLUME_READS_ONLY (VOLUME_MARKED | VOLUME_PROTECTED | VOLUME_DAMAGED | VOLUME_FLUSH_FAILED | VOLUME_READ_FAILED)

/* Returns whether a volume with these bits rejects uploads but accepts deletes. */
static inline bool volume_takes_deletes_only(unsigned no_write)
{
    return no_write != 0 && (no_write & ~(unsigned)(VOLUME_SEALED | VOLUME_DISK_LOW | VOLUME_MARKED_PUTS)) == 0;
}

/* What a request must know about a volume before it reads or writes a file there. */
struct volume_facts {
    unsigned no_write; /* the bits of enum volume_no_write; 0 = the volume is writable */
    unsigned copies;   /* configured number of replicas, including this one; at least 2 if it is erasure-coded */
    struct ttl ttl;
    uint8_t version;   /* the format version of its records */
    enum collection_role role;
    const char *collection; /* valid until the event loop has handled its current batch of events */
};

/* What /status, the reports to the masters, and operators see of a volume. */
struct volume_info {
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1];
    enum collection_role role;
    uint64_t dat_bytes;
    uint64_t logical_bytes; /* dat_bytes, with each stub (stand-in for an erasure-coded record) at its record's length */
    uint64_t punched_bytes; /* the part of dat_bytes and deleted_bytes where holes were punched into the .dat */
    uint64_t freed_bytes;   /* the part of punched_bytes whose disk blocks were really freed */
    uint64_t file_count, delete_count, deleted_bytes, live_count, file_bytes;
    uint64_t max_key;
    uint8_t version;
    struct replica_placement placement;
    struct ttl ttl;
    uint16_t compact_revision;
    uint64_t shard_set;  /* the id of the shards with its records; 0 = the replica is not erasure-coded */
    uint64_t stub_count; /* the stubs in its .dat, including those of deleted records */
    uint64_t last_modified_s;
    uint64_t last_put_s; /* the Unix time of the last upload; 0 = unknown */
    uint64_t last_append_ns;
    uint64_t alive_until_s; /* in a volume with a TTL, when its last file expires; 0 = unknown */
    uint64_t allocated_ms;  /* clock_mono_ms() when this process began to create it; 0 = it was loaded or copied */
    unsigned no_write;
    uint64_t corrupt_count;
    uint64_t memory_bytes;
    uint64_t cut_bytes; /* damaged bytes that recovery has cut off the .dat, and saved in .cut-* files */
    uint32_t location_index;
    char reason[256]; /* explains the most severe bit of no_write; if none is set, a warning from loading or "" */
};

#endif
