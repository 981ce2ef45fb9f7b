/* One region that is never freed, and a bit for each of its buffers.  The lowest free one is taken, so few are ever touched. */
#include "volume/engine/read/direct_buffer.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "net/sys/memory.h"

#define HUGE_PAGE_BYTES ((size_t)2 << 20)
#define REGION_BYTES    (8 * HUGE_PAGE_BYTES)
#define BUFFER_BYTES    ((size_t)(1024 + 128) << 10) /* a segment of a virtual disk, rounded out to pages of up to 64 KiB */
#define BUFFERS         (REGION_BYTES / BUFFER_BYTES)

static char *_Atomic region;
static pthread_once_t region_once = PTHREAD_ONCE_INIT;
static atomic_uint taken;

static void allocate_region(void)
{
    void *memory;

    if (posix_memalign(&memory, HUGE_PAGE_BYTES, REGION_BYTES) != 0)
        return;
    (void)madvise(memory, REGION_BYTES, MADV_HUGEPAGE);
    region = memory;
}

void *direct_buffer_new(size_t bytes)
{
    void *memory;

    pthread_once(&region_once, allocate_region);
    for (unsigned i = 0; i < BUFFERS && bytes <= BUFFER_BYTES && region != NULL; i++)
        if ((atomic_fetch_or(&taken, 1u << i) & 1u << i) == 0)
            return region + i * BUFFER_BYTES;
    return posix_memalign(&memory, memory_page_bytes(), bytes) == 0 ? memory : NULL;
}

void direct_buffer_free(void *buffer)
{
    uintptr_t start = (uintptr_t)region, offset = (uintptr_t)buffer - start;

    if (start != 0 && offset < REGION_BYTES)
        atomic_fetch_and(&taken, ~(1u << offset / BUFFER_BYTES));
    else
        free(buffer);
}
