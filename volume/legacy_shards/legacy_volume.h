/* This server's part of one volume that SeaweedFS has erasure-coded: some shards, the index (.ecx) and the deleted keys (.ecj).
 *
 * What it says of its files never changes; when they do, the table replaces it.  No file is kept open.  Any thread; calls block
 * unless noted otherwise. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_LEGACY_VOLUME_H
#define DFS_VOLUME_LEGACY_SHARDS_LEGACY_VOLUME_H

#include <pthread.h>
#include <stdatomic.h>

#include "needle/idx.h"
#include "net/addr.h"
#include "volume/engine/raw/store_legacy.h"
#include "volume/legacy_shards/layout.h"

#define LEGACY_HOLDERS_MAX   64u
#define LEGACY_BASE_MAX      256u
#define LEGACY_WHY_MAX       384u
/* A held file with this suffix says that the local replica is closed.  It contains the replication that it is to get. */
#define LEGACY_CLOSED_SUFFIX ".ecclosed"

/* Another server that has shards.  It lives as long as the table. */
struct legacy_peer {
    struct addr addr;
    _Atomic uint64_t avoid_until_ms; /* it has not responded, so it is the last choice until then */
};

struct legacy_holder {
    struct legacy_peer *peer;
    uint32_t shards;
    bool has_given_index; /* its .ecx has been searched for deleted rows */
    bool index_differs;   /* and has other keys or offsets than ours */
    bool is_final;        /* it is dfs, and its deletes have been collected */
};

struct legacy_holders {
    uint32_t count;
    struct legacy_holder v[LEGACY_HOLDERS_MAX];
};

struct legacy_keys {
    uint64_t *v;
    size_t count, cap;
};

struct legacy_volume {
    struct store *store;
    uint32_t id;
    atomic_uint refs;
    char base[LEGACY_BASE_MAX], collection[COLLECTION_NAME_MAX + 1];

    /* its files */
    uint32_t shards;
    struct legacy_place shard_at[ERASURE_SHARDS_MAX], index_at, vif_at, closed_at;
    uint64_t shard_bytes[ERASURE_SHARDS_MAX];
    bool has_index, has_vif;
    bool indexes[LEGACY_DIR_IDX + 1][2]; /* by directory and `held`: an .ecx is there; index_at is the largest */
    bool in_place, held, closed;         /* in_place, held: some file is */

    /* what they say, after legacy_volume_load() */
    struct volume_vif vif;
    char closed_replication[4]; /* "" unless closed */
    struct legacy_layout layout;
    uint8_t version;
    unsigned offset_width;
    uint64_t rows;
    const char *unusable; /* why no file can be found through it, a constant; or NULL.  Its shards are served all the same. */
    bool lacks_deletes;   /* a local .ecj or second .ecx could not be read */

    /* holders.h */
    pthread_mutex_t sync_lock; /* is held during calls to other servers, and is taken before `lock` */
    uint32_t index_crc;        /* of keys and offsets, once has_index_crc */
    bool has_index_crc;
    _Atomic uint64_t tried_ms;
    atomic_bool ready, settled, superseded;

    pthread_mutex_t lock; /* never held during a call that blocks */
    struct legacy_holders holders;
    struct legacy_keys deleted; /* sorted */
};

/* Returns a volume without files and with one reference, or NULL if out of memory.  Does not block. */
struct legacy_volume *legacy_volume_new(struct store *s, const struct legacy_file *f);
/* Adds a file with its base name, before legacy_volume_load(). */
void legacy_volume_add(struct legacy_volume *v, const struct legacy_file *f);
void legacy_volume_load(struct legacy_volume *v);
/* NULL is allowed.  Does not block. */
void legacy_volume_unref(struct legacy_volume *v);

/* Reads from a local shard.  DFS_ENOTFOUND: it is not here.  DFS_ESHORT, DFS_EIO, DFS_EUNAVAILABLE. */
int legacy_volume_read_shard(const struct legacy_volume *v, struct legacy_extent e, void *out);
/* Passes the local file with that suffix, ".ecx" or ".vif", to fn in pieces.  DFS_ENOTFOUND, DFS_EIO, or the result of fn. */
int legacy_volume_read_file(const struct legacy_volume *v, const char *suffix, int (*fn)(void *arg, struct bytes piece), void *arg);
/* SeaweedFS deletes a row of an .ecx only with the tombstone size.  Any other row that would delete in an .idx is corrupt. */
static inline bool legacy_row_is_corrupt(const struct idx_row *row)
{
    return idx_row_deletes(row) && row->size != IDX_SIZE_TOMBSTONE;
}
/* Finds the key's row in the index of a usable volume, even if it is deleted.  DFS_ENOTFOUND, DFS_ECORRUPT, DFS_EIO,
 * DFS_EUNAVAILABLE. */
int legacy_volume_find(const struct legacy_volume *v, uint64_t key, struct idx_row *out);

/* Cuts a stream of pieces into rows of a fixed size.  Set the first three fields, and zero the rest. */
struct legacy_rows {
    size_t row_bytes; /* at most IDX_ROW_BYTES_MAX */
    int (*fn)(void *arg, const uint8_t *row);
    void *arg;
    uint8_t part[IDX_ROW_BYTES_MAX];
    size_t part_bytes;
};
/* `rows` is a struct legacy_rows.  Returns the first nonzero result of its fn. */
int legacy_rows_feed(void *rows, struct bytes piece);

/* Whether the key is in a journal that has been collected.  Does not block. */
bool legacy_volume_is_deleted(struct legacy_volume *v, uint64_t key);
/* Copies the keys for which that holds.  The caller frees out->v.  DFS_ENOMEM.  Does not block. */
int legacy_volume_copy_deleted(struct legacy_volume *v, struct legacy_keys *out);
/* Adds the key to `fresh`, unless it is known as deleted.  DFS_ENOMEM; DFS_ETOOBIG: there are far more than the index has rows. */
int legacy_volume_note_deleted(struct legacy_volume *v, struct legacy_keys *fresh, uint64_t key);
/* Makes those keys deleted, and appends them to the local .ecj.  A failure to write is only logged.  DFS_ENOMEM.  The caller holds
 * sync_lock. */
int legacy_volume_delete(struct legacy_volume *v, struct legacy_keys *fresh);

#endif
