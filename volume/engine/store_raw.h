/* Volumes as files: SeaweedFS's tools and servers read them by offsets, and copy them whole.
 *
 * All calls block, and may bring the errors of store_replica.h.  One thread at a time for each object. */
#ifndef DFS_VOLUME_ENGINE_STORE_RAW_H
#define DFS_VOLUME_ENGINE_STORE_RAW_H

#include "needle/idx.h"
#include "volume/engine/volume_info.h"

struct store;

/* ---- reading ---- */
/* A volume as of one moment: its lengths belong together, and no vacuum runs while it is open. */
struct raw_volume {
    struct volume_info info;
    unsigned offset_width;
    uint64_t rows, idx_bytes;
};
int raw_open(struct store *s, uint32_t volume_id, struct raw_volume **out);
void raw_close(struct raw_volume *r); /* NULL is allowed */

/* Bytes of the .dat, valid until the next read.  DFS_EINVAL: they are not all inside. */
int raw_read(struct raw_volume *r, uint64_t pos, uint64_t n, struct bytes *out);
/* The record at pos without its data, valid as long.  DFS_EINVAL, DFS_ECORRUPT: there is none. */
int raw_read_meta(struct raw_volume *r, uint64_t pos, struct needle *out);
/* The row of a key's live record, as it is now.  DFS_ENOTFOUND. */
int raw_find(struct raw_volume *r, uint64_t key, struct idx_row *out);
/* Calls fn for the rows from that one on.  What it returns other than 0 ends the walk, and is returned. */
int raw_each_entry(struct raw_volume *r, uint64_t from, int (*fn)(void *arg, const struct idx_row *row), void *arg);
/* The first row that a reader may lack whose last record has that time; r->rows if there is none. */
int raw_entry_since(struct raw_volume *r, uint64_t since_ns, uint64_t *row);

#define RAW_PIECE_BYTES (1u << 20)
/* Gives the bytes [from, to) of the volume's file with that suffix to fn, in pieces and at least once.  DFS_ENOTFOUND; DFS_EINVAL:
 * a suffix is a dot with letters and digits. */
typedef int raw_piece_fn(void *arg, struct bytes piece, uint64_t modified_ns);
int raw_each_piece(struct raw_volume *r, const char *suffix, uint64_t from, uint64_t to, raw_piece_fn *fn, void *arg);

/* A file that is made up as it is read, in whole marks: for each row, what tells its record from other versions of that key, or
 * zeros.  By these a backup knows the records that it has, wherever a vacuum or another copy has put them. */
#define RAW_FINGERPRINTS_SUFFIX ".marks"
#define RAW_FINGERPRINT_BYTES   16u
void raw_fingerprint(const struct needle *n, uint8_t out[RAW_FINGERPRINT_BYTES]);

/* Stores a file beside a volume, whole or not at all; next() gives the pieces, and an empty one at the end.  DFS_EINVAL as above;
 * DFS_EDENIED: the suffix is that of one of the volume's own files; DFS_EEXIST: another is arriving; DFS_ENOSPC. */
int raw_store_beside(struct store *s, uint32_t volume_id, const char *suffix, int (*next)(void *arg, struct bytes *piece),
                     void *arg);

/* ---- a volume that arrives ---- */
enum arrival_file { ARRIVAL_DAT, ARRIVAL_IDX, ARRIVAL_VIF, ARRIVAL_FILES };

/* Its files have names of their own until it is mounted, and go when it is given up or the server starts. */
struct arrival {
    /* in */
    struct store *store;
    uint32_t volume_id;
    const char *collection;
    const char *disk_type; /* canonical; NULL = any */
    uint64_t expected_bytes;
    uint32_t copies; /* that the volume has elsewhere; 0 = not known */
    bool (*cancelled)(void *arg);
    void *arg;

    /* out */
    uint32_t dir_index;
    uint64_t bytes[ARRIVAL_FILES];
    uint64_t last_ns; /* of the last record, once it is verified */
    char why[256];    /* of a failure, or "" */

    /* private */
    struct volume *volume;
    int fd[ARRIVAL_FILES];
};
/* Chooses a folder.  DFS_ENOSPC; DFS_EEXIST: files have that id and are not served, or it is arriving already; DFS_EINVAL. */
int arrival_begin(struct arrival *a);
int arrival_append(struct arrival *a, enum arrival_file file, struct bytes piece);
/* Flushes the files, and checks each live row against its record and that against its checksum.  A few corrupt records pass
 * if the volume lacks a copy: it may have no other source, and takes no deletes.  DFS_ECORRUPT, DFS_ECANCELLED. */
int arrival_verify(struct arrival *a);
/* Gives the files their names and opens the volume.  DFS_EEXIST: the store has one of that id. */
int arrival_mount(struct arrival *a);
/* After arrival_begin(), however that went. */
void arrival_release(struct arrival *a);

#endif
