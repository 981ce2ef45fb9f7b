/* Memory for direct reads of long ranges.  With small pages a range of 1 MiB has more segments than many devices accept in one
 * request, so the process keeps a few buffers in huge pages.  They take 16 MiB at most, and nothing before their first use.
 * Any thread.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_READ_DIRECT_BUFFER_H
#define DFS_VOLUME_ENGINE_READ_DIRECT_BUFFER_H

#include <stddef.h>

/* Returns memory that is aligned to a page, from the heap if no such buffer is free or large enough.  NULL: out of memory. */
void *direct_buffer_new(size_t bytes);
/* Also accepts NULL, and memory from malloc(). */
void direct_buffer_free(void *buffer);

#endif
