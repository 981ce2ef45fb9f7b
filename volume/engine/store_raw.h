/* Gives access to volumes as plain files, because SeaweedFS's tools and servers read volumes by offset, and copy them whole.
 *
 * The sending side opens a snapshot with raw_open(), and reads its bytes and index entries while writes continue. The receiving
 * side is an *arrival*, which writes the files under temporary names and serves them only after it has verified them:
 *
 *   arrival_begin() -> arrival_append() ... -> arrival_verify() -> arrival_mount() -> arrival_release()
 *
 * The .dat is the volume's data file. The space of its dead records is freed by a *vacuum*, which rewrites it, or by *punching
 * holes*. The *scrub* verifies and repairs records in the background. All calls block, and may return the errors of
 * store_replica.h. Each object is used by one thread at a time. */
#ifndef DFS_VOLUME_ENGINE_STORE_RAW_H
#define DFS_VOLUME_ENGINE_STORE_RAW_H

#include "needle/idx.h"
#include "volume/engine/volume_info.h"

struct store;

/* ---- reading ---- */
/* A snapshot of a volume. The lengths of its data and its index belong together, and no vacuum runs while it is open. */
struct raw_volume {
    struct volume_info info;
    unsigned offset_width;
    uint64_t entry_count, idx_bytes;
    /* Hole punching pauses while the volume is copied, which may take several snapshots. The reader sets one of these to say that a
     * copy begins or ends with this snapshot. The pause ends when all copies that have begun have ended. */
    bool begins_copy, ends_copy;
    bool tolerates_holes; /* set by a reader that accepts new holes; hole punching then does not pause after raw_close() */
};
/* Takes a snapshot of the volume, which the caller ends with raw_close(). */
int raw_open(struct store *s, uint32_t volume_id, struct raw_volume **out);
void raw_close(struct raw_volume *r); /* NULL is allowed */
/* Makes an erasure-coded volume appear as an ordinary one, with whole records in place of the short *stubs* that it stores. This
 * applies to the offsets, sizes and bytes of all later calls but raw_read_stored(). Reads then fail with DFS_EUNAVAILABLE if too
 * few shards can be reached. Other volumes are unaffected. DFS_ETOOBIG: the offsets would not fit the index. DFS_ECORRUPT. */
int raw_expand(struct raw_volume *r);

/* Reads bytes of the .dat; *out is valid until the next read. DFS_EINVAL: the range is not inside the file. */
int raw_read(struct raw_volume *r, uint64_t pos, uint64_t n, struct bytes *out);
/* Reads the record at pos without its data; *out is valid until the next read. DFS_EINVAL or DFS_ECORRUPT: no record is there. */
int raw_read_meta(struct raw_volume *r, uint64_t pos, struct needle *out);
/* Returns the current index entry of the key's live record. DFS_ENOTFOUND. */
int raw_find(struct raw_volume *r, uint64_t key, struct idx_row *out);
/* Gets the cookie (the random part of the file id) of the key's live record without reading the record. Returns false if it is not
 * known in that way, and the caller must then read the record. */
bool raw_find_cookie(struct raw_volume *r, uint64_t key, uint32_t *out);
/* Reads bytes of the .dat into the caller's memory, as stored, even after raw_expand(). DFS_ECORRUPT: they are not inside the
 * file. */
int raw_read_stored(struct raw_volume *r, uint64_t pos, size_t n, void *out);
/* Has the scrub examine the key's record, which the caller has found corrupt or unreadable. Does not block. */
void raw_suspect(struct raw_volume *r, uint64_t key);
/* Returns whether the record's header or metadata may be damaged: their checksum differs, and the scrub has not found that to be
 * harmless (read/doubts.h). */
bool raw_is_doubted(struct raw_volume *r, const struct needle *n);
/* Calls fn for each index entry starting at `from`. A nonzero result of fn stops the iteration and is returned. */
int raw_each_entry(struct raw_volume *r, uint64_t from, int (*fn)(void *arg, const struct idx_row *row), void *arg);
/* For a reader whose last record has the time since_ns, sets *row to the first index entry that the reader may lack, or to
 * r->entry_count if it lacks none. */
int raw_entry_since(struct raw_volume *r, uint64_t since_ns, uint64_t *row);

#define RAW_PIECE_BYTES (1u << 20)
/* Passes bytes [from, to) of the volume's file with this suffix to fn in pieces, calling fn at least once. DFS_ENOTFOUND;
 * DFS_EINVAL: the suffix is not a dot followed by letters and digits. */
typedef int raw_piece_fn(void *arg, struct bytes piece, uint64_t modified_ns);
int raw_each_piece(struct raw_volume *r, const char *suffix, uint64_t from, uint64_t to, raw_piece_fn *fn, void *arg);

/* The suffix of a virtual file that is generated as it is read, and must be read in whole fingerprints. For each index entry it
 * holds a fingerprint that distinguishes the record from other versions of the key, or zeros. A backup uses it to recognize the
 * records that it already has, even if a vacuum or another replica has them at other offsets. */
#define RAW_FINGERPRINTS_SUFFIX ".marks"
#define RAW_FINGERPRINT_BYTES   16u
/* Computes the fingerprint of one record. */
void raw_fingerprint(const struct needle *n, uint8_t out[RAW_FINGERPRINT_BYTES]);

/* Atomically stores a further file with that suffix beside the volume's files. next() supplies the pieces, and an empty one at the
 * end. DFS_EINVAL: a malformed suffix; DFS_EDENIED: the suffix belongs to one of the volume's own files; DFS_EEXIST: another file
 * is being received; DFS_ENOSPC. */
[[nodiscard]] int raw_store_beside(struct store *s, uint32_t volume_id, const char *suffix,
                                   int (*next)(void *arg, struct bytes *piece), void *arg);

/* Finds the collection of a volume by the name of its file, so the volume need not be mounted. Blocks on the disks. */
bool raw_find_collection(struct store *s, uint32_t volume_id, char out[COLLECTION_NAME_MAX + 1]);

/* ---- receiving a volume ---- */
enum arrival_file { ARRIVAL_DAT, ARRIVAL_IDX, ARRIVAL_VIF, ARRIVAL_FILES };

/* A volume being received. Its files have temporary names until it is mounted, and are removed on failure or at the next start. */
struct arrival {
    /* in */
    struct store *store;
    uint32_t volume_id;
    const char *collection;
    const char *disk_type; /* the kind of disk to store it on, in its canonical spelling; NULL = any */
    uint64_t expected_bytes;
    uint32_t other_replicas; /* number of replicas on other servers; 0 = unknown */
    /* Set if the volume is rebuilt from SeaweedFS's erasure-coding shards, whose files may then have the same volume id. The caller
     * must move them aside with store_legacy_hold() before arrival_mount(). */
    bool from_shards;
    bool (*cancelled)(void *arg);
    void *arg;

    /* out */
    uint32_t dir_index;
    uint64_t bytes[ARRIVAL_FILES];
    uint64_t last_ns; /* the timestamp of the last record; set by arrival_verify() */
    char why[256];    /* the reason for a failure, or "" */

    /* private */
    struct volume *volume;
    int fd[ARRIVAL_FILES];
};
/* Begins to receive a volume, and chooses its directory. DFS_ENOSPC; DFS_EINVAL; DFS_EEXIST: files that are present but not served
 * have this volume id, or the volume is already being received. */
int arrival_begin(struct arrival *a);
/* Appends a piece to one of the files. DFS_ENOSPC if the directory is low on space, or the error of a file call. */
[[nodiscard]] int arrival_append(struct arrival *a, enum arrival_file file, struct bytes piece);
/* Flushes the files, and verifies each live index entry and its record. A few corrupt records are accepted if the volume is
 * under-replicated, because there may be no other source, and the volume then rejects deletes. DFS_ECORRUPT, DFS_ECANCELLED. */
int arrival_verify(struct arrival *a);
/* Gives the files their final names and opens the volume. DFS_EEXIST: the store already has a volume with this id. */
[[nodiscard]] int arrival_mount(struct arrival *a);
/* Ends an arrival, and removes the files that still have temporary names. It must follow arrival_begin(), whether or not that
 * succeeded. */
void arrival_release(struct arrival *a);

#endif
