/* Memory for direct reads.  With small pages a read of 1 MiB has more segments than many devices accept in one request, so the
 * process keeps a region of huge pages.  It uses three eighths of `pool_bytes` (-poolMB) and at most 48 MiB, and a page takes no
 * memory before its first use.  Buffers are aligned to a page, and nobody waits for one.  Any thread.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_READ_DIRECT_BUFFER_H
#define DFS_VOLUME_ENGINE_READ_DIRECT_BUFFER_H

#include <stddef.h>
#include <stdint.h>

/* Returns a buffer that the caller may keep as long as it likes.  Such buffers get at most half of the region, and the others come
 * from the heap.  NULL: out of memory. */
void *direct_buffer_new(size_t bytes, uint64_t pool_bytes);
/* Returns a buffer in the region, or NULL if that has no room.  The caller frees it soon after direct_buffer_shortages() changes.
 */
void *direct_buffer_borrow(size_t bytes, uint64_t pool_bytes);
/* How often other buffers have left no room for one. */
uint64_t direct_buffer_shortages(void);
/* Also accepts NULL, and memory from malloc(). */
void direct_buffer_free(void *buffer);

#endif
