/* Whether large records are worth a place in the page cache: `-writeCache auto`.
 *
 * They go through the cache while it has credit.  Each large record spends its length, whichever way it goes.  Credit comes from
 *   time          a light load, and the begin of a burst, stay in memory
 *   cheap pages   while memory lies unused and is quick to fill, the cache costs nobody anything
 *   readers       a record that is asked for while memory could still hold it earns four times its length, once
 * So a heavy load goes past the cache when pages are scarce or dear, unless a quarter of it is read again soon.
 *
 * One for the store, since its folders share the memory.  Any thread; nothing here waits for a disk.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_WRITE_CACHE_H
#define DFS_VOLUME_ENGINE_APPEND_WRITE_CACHE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "net/sys/memory.h"

#define WRITE_CACHE_BURST_BYTES ((uint64_t)128 << 20) /* what time and cheap pages can save up */
#define WRITE_CACHE_BYTES_PER_S ((uint64_t)16 << 20)
/* About so many of the latest records are watched for readers. */
#define WRITE_CACHE_WATCHED 8192u

/* All of it private. */
struct write_cache {
    pthread_mutex_t lock; /* taken alone, and by writers only */
    const char *root;
    struct memory_room memory;
    uint64_t memory_until_ms;
    uint64_t credit_bytes, credit_at_ms;
    uint64_t passed_bytes; /* since the cache last took some */
    _Atomic uint64_t written_bytes, asked_bytes;
    _Atomic uint64_t reach_bytes;                  /* of later writes that a record would outlast in memory */
    _Atomic uint64_t watched[WRITE_CACHE_WATCHED]; /* a hash of the record, and the MB written before it; 0 = none */
};

/* c is zeroed.  root: as for memory_room(); borrowed. */
void write_cache_init(struct write_cache *c, const char *root);
void write_cache_release(struct write_cache *c);

/* Large records of so many bytes are about to be written.  True: through the cache.  now_ms: monotonic. */
bool write_cache_takes(struct write_cache *c, uint64_t bytes, uint64_t now_ms);
/* What it cost the writer to copy them there. */
void write_cache_took(struct write_cache *c, uint64_t bytes, uint64_t cpu_ns);
/* A large record was stored, either way. */
void write_cache_watch(struct write_cache *c, uint32_t volume_id, uint64_t key);
/* A client reads a large record.  Takes no lock, and writes no shared memory unless this is the record's first reader. */
void write_cache_asked(struct write_cache *c, uint32_t volume_id, uint64_t key, uint64_t bytes);

#endif
