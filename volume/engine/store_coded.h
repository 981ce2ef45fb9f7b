/* The engine's interface to erasure-coded replicas (coded/DESIGN.md).
 *
 * The data file of such a replica has a table of *stubs* in front of its records. A stub stands in for a record whose bytes are in
 * a *shard set*, a group of files on several servers, and keeps the fields by which that record is compared, deleted and expired.
 * The file's header, the *superblock*, names the shard set. Only a *conversion* writes a table: it is a *vacuum* (a rewrite without
 * dead records) that encodes the replica, moves it to another shard set, or decodes it. The *digest* is the sum of the hashes of
 * the live records, by which replicas are compared.
 *
 * Calls block unless noted otherwise, and may return the errors of store_replica.h and shard_source.h. */
#ifndef DFS_VOLUME_ENGINE_STORE_CODED_H
#define DFS_VOLUME_ENGINE_STORE_CODED_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/erasure/stub.h"

struct store;
struct vacuum_outcome;

/* ---- the shard sets that a replica refers to; 0 = none ---- */
struct shard_set_uses {
    uint64_t by_superblock; /* the shard set that has the records of the replica's stubs */
    /* The shard set for which a conversion is running. If a conversion was interrupted while it replaced the files, this is the
     * shard set of the former files. */
    uint64_t by_conversion;
};
/* Returns the shard sets that the replica refers to. Both fields are read at one instant, so the new shard set of a conversion that
 * is just ending is in one of them. After an error, the caller knows nothing of the replica's files. Each change is signalled
 * through store_on_change(). Any thread; does not block. */
int store_shard_set_uses(struct store *s, uint32_t volume_id, struct shard_set_uses *out);
/* Returns whether damage has destroyed stubs of the replica, so that their keys are unknown. Any thread; does not block. */
bool store_has_lost_stubs(struct store *s, uint32_t volume_id);

/* ---- the record of a stub that needle_read_start() has returned ---- */
/* Reads the stub's whole record from the shards, and checks it against the stub. `out` needs room for stub_record_bytes(). */
int store_read_stub_record(struct store *s, uint64_t shard_set, const struct stub *stub, void *out);

/* ---- the live stubs of a replica, in the order of their keys ---- */
#define STUB_PAGE_MAX 16384u

struct stub_page {
    uint64_t shard_set;
    uint64_t position; /* in: 0, or what the previous page has left here; out: 0 after the last page */
    uint8_t *stubs;    /* the caller's room for STUB_PAGE_MAX encoded stubs */
    uint32_t count;    /* out: the number of stubs in this page; it may be 0 even if further pages follow */
};
/* Fills the page with the next live stubs. DFS_ESTALE: the superblock does not name page->shard_set. */
int store_list_stubs(struct store *s, uint32_t volume_id, struct stub_page *page);

/* ---- conversion ---- */
/* Receives a record that fetch() got from a peer replica, and returns 0 if the conversion has used it. */
typedef int conversion_use_fn(void *arg, struct bytes record);

/* What store_convert() is to do, and the callbacks through which it reaches the rest of the server. */
struct conversion {
    uint32_t volume_id;
    uint64_t shard_set; /* the *target*, for which the replica is rewritten; 0 = every record is stored whole */
    /* Limits the rate: it gets the number of bytes read so far, may sleep, and cancels the conversion by returning an error. It is
     * first called when store_shard_set_uses() shows the target, and before anything is read. */
    int (*progress)(void *arg, uint64_t bytes);
    /* Passes each peer replica's live record of the key to use(), until that returns 0. It is called for a stub whose record the
     * shards cannot supply. Returns 0 if a record was used. May be NULL. */
    int (*fetch)(void *arg, uint64_t key, conversion_use_fn *use, void *use_arg);
    /* Called just before the new files replace the old. It must return 0 only if every server that stores a shard of the target
     * confirms that the shard is intact. */
    int (*confirm)(void *arg);
    /* If this callback is not NULL, the conversion *seeds* a replica that is not coded and is being filled from another replica.
     * The callback fetches that replica's stubs, as by store_list_stubs(), and they become the new table. All records that are
     * already here follow the table as if they were newer. Only such a conversion changes the digest. It needs no shard, and no
     * confirm(). */
    int (*seed)(void *arg, struct stub_page *page);
    uint32_t generation; /* with `seed`: the version number of the replica set under which the replica is being filled */
    /* A conversion saves recently deleted records for undo, and fails with DFS_EUNAVAILABLE while their shards are offline. Once
     * this time has passed since the first such failure, it gives those records up instead. */
    uint64_t outage_wait_ms;
    void *arg;
};
/* Rewrites the replica as a vacuum does, while reads and writes continue. A live record that the target contains in the same
 * version becomes a stub, and any other is stored whole. The replica is unchanged after an error, unless the replacement of its
 * files has itself failed. DFS_EBUSY: try again, because a vacuum or a reader of the files is at work, or the digest is not known
 * yet. DFS_ESTALE: the digest would have changed, or the replica's role in its replica set has changed. DFS_EVERSION: the volume is
 * not of format version 3. DFS_ECANCELLED, DFS_ENOSPC, DFS_EREADONLY, or the error of confirm(). out->why may say more. */
[[nodiscard]] int store_convert(struct store *s, const struct conversion *c, struct vacuum_outcome *out);

#endif
