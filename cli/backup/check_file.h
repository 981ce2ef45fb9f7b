/* The file dfs.checked of a backup directory, which stores the cache of check_cache.h between runs.
 *
 * It begins with "DFSCHECK", and ends with the CRC-32C of all bytes before, in 4 bytes, big-endian.  Between them are numbers in
 * LEB128:
 *
 *   the format, which is 1
 *   the number of marks, and for each: the volume, the length of its index, and the CRC of that
 *   the number of journals, and for each:
 *     its id; the length and the bytes of its pin's name; the time of its full check; the volume, key and cookie of its last blob
 *     the number of its runs, and for each: its volume less that of the run before; its first key, less the end of the run before
 *     if that has the same volume; its count
 *
 * Any thread.  Only reading and writing block. */
#ifndef DFS_CLI_BACKUP_CHECK_FILE_H
#define DFS_CLI_BACKUP_CHECK_FILE_H

#include "cli/backup/check_cache.h"

/* Leaves out the journals without needles.  The caller frees out->p.  DFS_ENOMEM, DFS_ETOOBIG. */
int check_cache_encode(const struct check_cache *c, struct bytes *out);
/* Takes any bytes.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM; *out is empty then. */
int check_cache_decode(struct bytes in, struct check_cache *out);

/* The caller zeroes it, and sets `dir`. */
struct check_file {
    const char *dir;
    uint32_t crc; /* private; of what was last read or written */
};

/* *out is empty if the file is missing or cannot be used. */
void check_file_read(struct check_file *f, struct check_cache *out);
/* Replaces the file unless it is up to date, or removes it if the cache is empty or cannot be stored. */
void check_file_write(struct check_file *f, const struct check_cache *c);

#endif
