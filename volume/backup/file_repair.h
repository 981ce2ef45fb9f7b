/* Repairs records in the .dat of a backup where they are, so that the earlier recovery points get them back too.
 *
 * Replacements are collected in memory.  They are written only if they give the file its stored CRC again, which shows that they
 * are the very versions that were there, and that nothing else is damaged.  A kill in between leaves a file that is still known to
 * be damaged.  All calls block; any thread. */
#ifndef DFS_VOLUME_BACKUP_FILE_REPAIR_H
#define DFS_VOLUME_BACKUP_FILE_REPAIR_H

#include "needle/bytes.h"
#include "needle/idx.h"

/* The caller zeroes it, and sets the first group of members. */
struct file_repair {
    int fd; /* borrowed */
    uint8_t version;
    uint64_t bytes;
    uint32_t stored_crc;
    uint32_t crc; /* of the file as it is, and then with the replacements so far */

    /* private */
    struct fetched_record *replacements;
    size_t count, cap;
    uint64_t memory_bytes;
};

/* Supplies a copy of the record, which the caller frees.  Any error ends the repair. */
typedef int file_repair_fetch_fn(void *arg, struct bytes *out);

/* Reads the record of an index entry, and calls fetch() if it is damaged.  DFS_ECORRUPT: the copy is damaged too.  DFS_ETOOBIG:
 * there is too much damage to hold in memory.  DFS_ENOMEM, or an error of the disk or of fetch(). */
int file_repair_check(struct file_repair *f, const struct idx_row *row, file_repair_fetch_fn *fetch, void *arg);
/* Whether the replacements so far account for all damage. */
bool file_repair_is_complete(const struct file_repair *f);
/* Writes and flushes them, and reads them back.  DFS_ECORRUPT: they are not complete.  DFS_EIO: the disk does not keep them. */
int file_repair_apply(const struct file_repair *f);
void file_repair_release(struct file_repair *f);

#endif
