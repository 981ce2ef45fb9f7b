/* Protects a small file whose format has no room for a checksum, because SeaweedFS or an earlier release defined it.  A second
 * file, NAME.crc32c, has the CRC-32C of the file NAME, in 4 bytes, big-endian.
 *
 * Those programs rewrite the file and leave the checksum, so a mismatch alone is no damage.  One flipped bit is corrected, because
 * it could give another valid value.  Any other content is returned unverified, and the caller's parser rejects zeros and junk.
 * These functions block.  Any thread, but only one at a time may write a file. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_CHECKED_FILE_H
#define DFS_VOLUME_ENGINE_LOCATION_CHECKED_FILE_H

#include <stdint.h>

#include "needle/bytes.h"

struct store;

/* Reads the file like disk_read_file(), with its errors, and corrects one flipped bit in a file of up to 4 KiB.  Sets *is_intact,
 * which may be NULL, to whether the file matched its checksum before any correction. */
int checked_file_read(const char *path, size_t max, char **content, size_t *n, bool *is_intact);

/* Writes the checksum and then the file with `replace`, which is disk_replace_file() or disk_replace_private_file().  Returns the
 * result of writing the file.  A failure to write the checksum is not returned, because the file is usable without it. */
[[nodiscard]] int checked_file_write(const char *path, struct bytes content,
                                     int (*replace)(const char *path, const void *buf, size_t n));
/* Like checked_file_write(), in the store's data directory `index`, without waiting for a disk that hangs (store_replace_file()).
 * Empty content removes both files. */
[[nodiscard]] int checked_file_store(struct store *s, uint32_t index, const char *path, struct bytes content);
/* Removes the file and its checksum file, without flushing the directory. */
void checked_file_remove(const char *path);

#endif
