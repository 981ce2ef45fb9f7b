/* Decides whether large records are written and read through the page cache, or with direct I/O: `-writeCache auto`.
 *
 * Filling the cache costs CPU time and evicts other data, which pays only if the records are read soon.  So each kind of record has
 * a *credit* of bytes.  Each written record spends credit, whichever way it goes.  Time earns a little, so a light load stays in
 * memory, and a record that is read again earns a multiple of its length.  A write uses the cache if its kind has credit or memory
 * is unused, and if filling the cache is within its budget of CPU time (fill_budget.h).
 *
 * A *cold read* is a long read of data that is not cached.  The first one usually bypasses the cache, and the second loads the
 * data.  volume/write/DESIGN.md has the figures for writes, and volume/read/DESIGN.md those for reads.
 *
 * A store has one struct write_cache, since its directories share the memory.  Any thread; now_ms is monotonic, and nothing here
 * waits for a disk. */
#ifndef DFS_VOLUME_ENGINE_CACHE_WRITE_CACHE_H
#define DFS_VOLUME_ENGINE_CACHE_WRITE_CACHE_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/sys/memory.h"
#include "volume/engine/cache/fill_budget.h"

#define WRITE_CACHE_BURST_BYTES ((uint64_t)128 << 20) /* the most credit that time alone can earn */
/* The size of two set-associative hash tables: that of recently written records, and that of cold reads.  With only one way (slot
 * per set), two records that are read in turn could keep each other out of the cache for ever. */
#define WRITE_CACHE_SETS 4096u
#define WRITE_CACHE_WAYS 4u
/* The second cold read of some data earns this multiple of its length as credit, with which first reads may use the cache. */
#define WRITE_CACHE_REREAD_EARNS 8u
/* How long the credit of cold reads lasts, and how long data counts as still being loaded into the cache. */
#define WRITE_CACHE_RECENT_MS 2000u

/* Each kind of record has its own credit, because reads of one say nothing about the others. */
enum write_cache_kind {
    CACHE_BLOB, /* users' blobs; only these may fill unused memory without credit */
    CACHE_S3,
    CACHE_FS,
    /* S3 or file data that another replica has sent.  Its readers usually ask that replica, so only reads earn this kind credit. */
    CACHE_FROM_PEER,
    CACHE_COLD_READ,
    CACHE_KIND_COUNT,
};

/* All fields are private. */
struct write_cache {
    pthread_mutex_t lock; /* never held together with another lock, and never taken on an event loop */
    const char *root;
    struct memory_room memory;
    uint64_t memory_until_ms;
    uint64_t read_ms; /* the time of the latest cold read */
    struct fill_budget budget;
    struct write_cache_account {
        uint64_t credit_bytes, credit_at_ms;
        _Atomic uint64_t asked_bytes;
    } accounts[CACHE_KIND_COUNT];
    _Atomic uint64_t written_bytes;
    _Atomic uint64_t reach_bytes; /* a cached record is assumed to be evicted after this many bytes of later writes */
    /* The tables of recently written records and of recent cold reads.  A slot has a hash of the record, its kind and a counter for
     * its age, or is 0.  Each set has its latest record first. */
    _Atomic uint64_t written[WRITE_CACHE_SETS][WRITE_CACHE_WAYS], read[WRITE_CACHE_SETS][WRITE_CACHE_WAYS];
};

/* Initializes the zeroed c.  The limits on memory and CPU are read from /proc and /sys below `root`, which is "" except in
 * tests, and must outlive c. */
void write_cache_init(struct write_cache *c, const char *root, uint32_t dir_count);
void write_cache_release(struct write_cache *c);

/* Returns whether `bytes` of large records should be written through the cache, and spends their credit either way.  If the disk
 * `seeks`, the budget of CPU time does not apply to CACHE_BLOB. */
bool write_cache_takes(struct write_cache *c, uint64_t bytes, enum write_cache_kind kind, bool seeks, uint64_t now_ms);
/* Returns whether a cold read should go through the cache.  The second read of the data does, and so do those that follow while it
 * is being loaded.  Data that was evicted counts as new.  `hash` identifies the data's volume and offset.  If the disk `seeks`,
 * the budget of CPU time does not apply. */
bool write_cache_takes_read(struct write_cache *c, uint64_t hash, uint64_t bytes, bool seeks, uint64_t now_ms);
/* Reports the CPU time that writing `bytes` of large records through the cache has taken. */
void write_cache_filled(struct write_cache *c, uint64_t bytes, uint64_t cpu_ns, uint64_t now_ms);
/* Reports that a large record was stored, through the cache or not, so that a read of it can earn credit. */
void write_cache_watch(struct write_cache *c, uint32_t volume_id, uint64_t key, enum write_cache_kind kind);
/* Reports a client's read of a large record. Takes no lock, and writes shared memory only for the record's first read. */
void write_cache_asked(struct write_cache *c, uint32_t volume_id, uint64_t key, uint64_t bytes);

#endif
