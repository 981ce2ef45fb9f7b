/* Salvages a range of a file that has bad sectors, by reading all pages that the disk can still read.  Blocks; any thread but a
 * loop. */
#ifndef DFS_VOLUME_ENGINE_RECORDS_SALVAGE_H
#define DFS_VOLUME_ENGINE_RECORDS_SALVAGE_H

#include <stddef.h>
#include <stdint.h>

/* Reads n bytes at pos of `file`, all or nothing. */
typedef int salvage_read_fn(const void *file, void *buf, size_t n, uint64_t pos);

/* Reads page by page, and fills a page that fails with DFS_EIO with bytes of the value `fill`.  Returns any other error. */
int salvage_pages(salvage_read_fn *read_at, const void *file, void *buf, size_t n, uint64_t pos, uint8_t fill);

#endif
