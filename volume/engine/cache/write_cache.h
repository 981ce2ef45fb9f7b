/* Decides whether large records are written and read through the page cache: `-writeCache auto`.
 *
 * A write uses it if its kind has credit or memory is unused, and if filling the cache is within its budget (fill_budget.h).  Each
 * record spends credit, whichever way it goes.  Time earns a little, so a light load stays in memory, and a record that is read
 * again earns a multiple of its length.  volume/write/DESIGN.md has the figures, and volume/read/DESIGN.md those for reads.
 *
 * One per store, since its directories share the memory.  Any thread; now_ms is monotonic, and nothing here waits for a disk. */
#ifndef DFS_VOLUME_ENGINE_CACHE_WRITE_CACHE_H
#define DFS_VOLUME_ENGINE_CACHE_WRITE_CACHE_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/sys/memory.h"
#include "volume/engine/cache/fill_budget.h"

#define WRITE_CACHE_BURST_BYTES ((uint64_t)128 << 20) /* maximum credit from time */
/* The table of written records has this size, and so has that of cold reads.  With one way, two records that are read in turn
 * could keep each other out of the cache for ever. */
#define WRITE_CACHE_SETS 4096u
#define WRITE_CACHE_WAYS 4u
/* A second read earns this multiple of its length. */
#define WRITE_CACHE_REREAD_EARNS 8u
/* For so long that credit lasts, and data counts as being loaded into the cache. */
#define WRITE_CACHE_RECENT_MS 2000u

/* Each kind of record has its own credit, because reads of one say nothing about the others. */
enum write_cache_kind {
    CACHE_BLOB, /* only these may fill unused memory without credit */
    CACHE_S3,
    CACHE_FS,
    CACHE_FROM_PEER, /* of S3 or a file system; gateways read where they wrote, so these are cached only for readers */
    CACHE_COLD_READ,
    CACHE_KIND_COUNT,
};

/* All fields are private. */
struct write_cache {
    pthread_mutex_t lock; /* taken alone, and never on a loop */
    const char *root;
    struct memory_room memory;
    uint64_t memory_until_ms;
    uint64_t read_ms; /* of the latest cold read */
    struct fill_budget budget;
    struct write_cache_account {
        uint64_t credit_bytes, credit_at_ms;
        _Atomic uint64_t asked_bytes;
    } accounts[CACHE_KIND_COUNT];
    _Atomic uint64_t written_bytes;
    _Atomic uint64_t reach_bytes; /* bytes of later writes that a record would survive in memory */
    /* A slot has a hash of the record, its kind and a tick, or is 0.  Each set has its latest record first. */
    _Atomic uint64_t written[WRITE_CACHE_SETS][WRITE_CACHE_WAYS], read[WRITE_CACHE_SETS][WRITE_CACHE_WAYS];
};

/* c must be zeroed. root is borrowed, and is passed to memory_room() and cgroup_usable_millicpus(). */
void write_cache_init(struct write_cache *c, const char *root, uint32_t dir_count);
void write_cache_release(struct write_cache *c);

/* Returns whether `bytes` of large records should go through the cache. On a disk that `seeks`, blobs need no budget. */
bool write_cache_takes(struct write_cache *c, uint64_t bytes, enum write_cache_kind kind, bool seeks, uint64_t now_ms);
/* The same for a long read of data that is not cached.  The second read of the data does, and those that follow while it is being
 * loaded.  Data that is absent again later counts as new.  `hash` is that of the data's place. */
bool write_cache_takes_read(struct write_cache *c, uint64_t hash, uint64_t bytes, bool seeks, uint64_t now_ms);
/* Reports the CPU time that writing `bytes` of large records through the cache has taken. */
void write_cache_filled(struct write_cache *c, uint64_t bytes, uint64_t cpu_ns, uint64_t now_ms);
/* Reports that a large record was stored, by either path. */
void write_cache_watch(struct write_cache *c, uint32_t volume_id, uint64_t key, enum write_cache_kind kind);
/* Reports a client's read of a large record. Takes no lock, and writes shared memory only for the record's first read. */
void write_cache_asked(struct write_cache *c, uint32_t volume_id, uint64_t key, uint64_t bytes);

#endif
