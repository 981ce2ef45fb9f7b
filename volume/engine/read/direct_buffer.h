/* Allocates the memory for reads that bypass the page cache (direct_read.h).  Any thread.  Internal to the engine.
 *
 * With small pages a read of 1 MiB has more segments than many devices accept in one request, so the process keeps a region of huge
 * pages.  The region uses three eighths of the memory budget `pool_bytes` and at most 48 MiB, and a page takes no memory before its
 * first use.  Buffers are aligned to a page, and no call waits for one to become free.  A buffer is either kept for as long as its
 * owner likes, or *borrowed*, and then given back when others run short. */
#ifndef DFS_VOLUME_ENGINE_READ_DIRECT_BUFFER_H
#define DFS_VOLUME_ENGINE_READ_DIRECT_BUFFER_H

#include <stddef.h>
#include <stdint.h>

/* Returns a buffer that the caller may keep as long as it likes, or NULL if memory is exhausted.  Such buffers get at most half of
 * the region, and further ones come from the heap. */
void *direct_buffer_new(size_t bytes, uint64_t pool_bytes);
/* Borrows a buffer in the region, or returns NULL if there is no room.  The caller must free the buffer soon after the result of
 * direct_buffer_shortages() changes. */
void *direct_buffer_borrow(size_t bytes, uint64_t pool_bytes);
/* Returns how often a request has found no room in the region because of other buffers. */
uint64_t direct_buffer_shortages(void);
/* Frees a buffer.  Also accepts NULL, and memory from malloc(). */
void direct_buffer_free(void *buffer);

#endif
