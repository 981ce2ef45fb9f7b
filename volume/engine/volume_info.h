/* What the volume server may know of a volume: facts and figures that the storage engine copies out of it. */
#ifndef DFS_VOLUME_ENGINE_VOLUME_INFO_H
#define DFS_VOLUME_ENGINE_VOLUME_INFO_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/collection.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"

/* Why a volume does not take writes; bits of no_write. */
enum volume_no_write {
    VOLUME_LOADING = 1 << 0,      /* not opened yet: 503 */
    VOLUME_SEALED = 1 << 1,       /* at its end: volume_stop_bytes(), or the end of what its offsets can say */
    VOLUME_MARKED = 1 << 2,       /* told so (persisted in .vif) */
    VOLUME_DAMAGED = 1 << 3,      /* opening found what it must not repair: reads only */
    VOLUME_FLUSH_FAILED = 1 << 4, /* a failed flush: the tail is not to be trusted */
    VOLUME_DISK_LOW = 1 << 5,     /* location below its free-space mark */
    VOLUME_OFFLINE = 1 << 6,      /* files or folder are gone */
    VOLUME_BROKEN = 1 << 7,       /* could not be opened at all: 500 for every fid, files untouched */
    VOLUME_CLOSING = 1 << 8,      /* server is stopping or the volume is being deleted */
    VOLUME_UNMOUNTED = 1 << 9,    /* closed by an operator; files kept */
    VOLUME_MARKED_PUTS = 1 << 10, /* told to take deletes only (persisted in .vif) */
    VOLUME_PROTECTED = 1 << 11,   /* .dat or .idx has no write permission; if it was opened so, it is DAMAGED, too */
    VOLUME_READ_FAILED = 1 << 12, /* too many read errors in a row (persisted in .vif, as a mark): gen_read.h */
    VOLUME_TIME_AHEAD = 1 << 13,  /* only in volume_info: a member of a strict set has a time that no write passes */
    /* These two are the directory's (disk_location_no_write()), and are added to volume_info and volume_facts. */
    VOLUME_DISK_STALLED = 1 << 14, /* it gets no new file ids, but writes that come still wait for the disk */
    VOLUME_DISK_FAILED = 1 << 15,  /* writes and deletes are refused, and another replica takes its place */
};

/* Of a volume that is open: takes neither puts nor deletes. */
#define VOLUME_READS_ONLY (VOLUME_MARKED | VOLUME_PROTECTED | VOLUME_DAMAGED | VOLUME_FLUSH_FAILED | VOLUME_READ_FAILED)

/* It takes no puts, but deletes. */
static inline bool volume_takes_deletes_only(unsigned no_write)
{
    return no_write != 0 && (no_write & ~(unsigned)(VOLUME_SEALED | VOLUME_DISK_LOW | VOLUME_MARKED_PUTS)) == 0;
}

/* What a request has to know before it asks for a needle. */
struct volume_facts {
    unsigned no_write; /* enum volume_no_write */
    unsigned copies;   /* that there are to be, this one included */
    struct ttl ttl;
    uint8_t version;   /* of its needles */
};

/* What /status, heartbeats and operators are told. */
struct volume_info {
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1];
    uint64_t dat_bytes;
    uint64_t file_count, delete_count, deleted_bytes, live_count, file_bytes;
    uint64_t max_key;
    uint8_t version;
    struct replica_placement placement;
    struct ttl ttl;
    uint16_t compact_revision;
    uint64_t last_modified_s;
    uint64_t last_append_ns;
    uint64_t alive_until_s; /* a ttl volume's youngest file; 0 = not known */
    uint64_t allocated_ms;  /* clock_mono_ms() when this process began to make it empty; 0 = it was found or copied */
    unsigned no_write;
    uint64_t corrupt_count;
    uint64_t memory_bytes;
    uint64_t cut_bytes; /* kept aside */
    uint32_t location_index;
    char reason[256]; /* of the gravest of no_write; a remark, or "", when it is 0 */
};

#endif
