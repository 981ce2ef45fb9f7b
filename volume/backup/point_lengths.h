/* Where the earlier points end in a volume that has been compacted.  A point counts dropped records in its lengths, and never
 * changes.
 *
 * The table is dfs.points/VOLUME.FILE_ID.lengthsN, where N is the parity of the volume's compactions.  So the commit of B.backup
 * switches the table together with the files.
 *
 * OFFSET SIZE MEANING (big endian)
 *      0    8 the number of compactions
 *      8      24 bytes for each point, as in struct point_length
 *    end    4 CRC-32C of all bytes before
 *
 * All calls block. */
#ifndef DFS_VOLUME_BACKUP_POINT_LENGTHS_H
#define DFS_VOLUME_BACKUP_POINT_LENGTHS_H

#include "volume/backup/backup_dir.h"

struct point_length {
    uint64_t point_rows;      /* as the point has them */
    uint64_t rows, dat_bytes; /* in the files */
};

/* Stores the table durably, for metadata that is about to be committed. */
int point_lengths_write(const char *dir, const struct backup_volume *next, const struct point_length *lengths, size_t count);
/* Fills in the rest of *length from its point_rows.  DFS_ENOTFOUND, DFS_ECORRUPT, or an error of disk_read_file(). */
int point_lengths_find(const char *dir, const struct backup_volume *volume, struct point_length *length);
/* Removes the tables of a volume, if it has any. */
int point_lengths_remove(const char *dir, const struct backup_volume *volume);

#endif
