/* The folder of a backup.  It looks like a data folder, so that check, export and show read it.
 *
 *   dfs.backup           the label: whose backup it is, and how far its ids had come
 *   B.dat, B.idx, B.vif  a volume, as one of its copies had it
 *   B.backup             its note: how much of these is verified, and where it came from.  Without a note there is no volume
 *   B.next-dat, ...      files that are to take their place; they count from the moment that the note says "Swapping"
 *
 * Label and notes are JSON, and are replaced whole.  All calls block. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_SHELF_H
#define DFS_VOLUME_ENGINE_TOOLS_SHELF_H

#include <limits.h>

#include "net/addr.h"
#include "net/cluster/uuid.h"
#include "volume/engine/store_raw.h"
#include "volume/engine/tools/console.h"

#define SHELF_LABEL_NAME "dfs.backup"

struct shelf_label {
    char cluster_id[UUID_BYTES + 1];
    char heir_id[UUID_BYTES + 1]; /* of the cluster that is restored from it, on however many machines; "" = there is no label */
    uint64_t key_ceiling, max_volume_id;
    uint64_t complete_s; /* when the last run began that has left nothing out; 0 = none has */
    uint64_t volumes;    /* at least so many are here */
};

struct shelf_note {
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1];
    char server[ADDR_TEXT_MAX];
    uint64_t bytes[ARRIVAL_VIF]; /* of .dat and .idx; zeros = nothing counts */
    uint64_t crc[ARRIVAL_VIF];   /* CRC-32C of these bytes: a record's own covers neither its id, name and type, nor a deletion */
    uint64_t has_crc;            /* the first backups had none */
    uint64_t revision, offset_width;
    uint64_t corrupt; /* files that no copy had sound */
    uint64_t swapping;
};

struct shelf {
    const char *dir;
    int lock_fd;
    struct shelf_label label;
    struct shelf_note *notes; /* as they were at the opening, by id; one that cannot be read has no bytes */
    size_t count;
};

extern const char *const shelf_suffixes[ARRIVAL_FILES], *const shelf_next_suffixes[ARRIVAL_FILES];

/* Locks and reads it; to_write makes the folder if need be.  1 after a complaint.  shelf_close() follows in any case. */
int shelf_open(struct shelf *s, const char *dir, bool to_write, struct console *c);
void shelf_close(struct shelf *s);
int shelf_write_label(const struct shelf *s);
/* For qsort() and bsearch() of notes. */
int shelf_note_compare(const void *a, const void *b);

/* Returns out. */
const char *shelf_path(const struct shelf *s, const struct shelf_note *n, const char *suffix, char out[PATH_MAX]);
/* Opens the file that counts, for reading. */
int shelf_read_file(const struct shelf *s, const struct shelf_note *n, enum arrival_file file, int *fd);
/* Makes the note count, and the next files that there are.  They have been flushed. */
int shelf_commit(const struct shelf *s, struct shelf_note *n);
/* Reads the note of n's id and collection anew; finishes a commit that was cut short, or drops what came after the last one. */
int shelf_settle(const struct shelf *s, struct shelf_note *n);
int shelf_remove(const struct shelf *s, const struct shelf_note *n);

#endif
