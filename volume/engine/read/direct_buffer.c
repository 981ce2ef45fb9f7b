/* Allocates the buffers for direct reads (direct_buffer.h) from one region of huge pages, which is never freed.  The region is
 * divided into slots.  A buffer is the lowest free run of slots, so a light load touches few pages. */
#include "volume/engine/read/direct_buffer.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "net/sys/memory.h"

#define HUGE_PAGE_BYTES ((size_t)2 << 20)
#define REGION_BYTES    (24 * HUGE_PAGE_BYTES)
#define SLOT_BYTES      ((size_t)128 << 10)
#define SLOTS           (REGION_BYTES / SLOT_BYTES)
#define POOL_EIGHTHS    3u

struct run {
    uint16_t slots; /* the buffer's length in slots; 0: no buffer begins at this slot */
    bool is_kept;   /* the buffer is from direct_buffer_new(), so its owner may keep it indefinitely */
};

static char *_Atomic region;
static pthread_once_t region_once = PTHREAD_ONCE_INIT;
static _Atomic uint64_t shortages;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards `runs` and `kept_slots`; no other lock is taken under it */
static struct run runs[SLOTS];
static size_t kept_slots;

static void allocate_region(void)
{
    void *memory;

    if (posix_memalign(&memory, HUGE_PAGE_BYTES, REGION_BYTES) != 0)
        return;
    (void)madvise(memory, REGION_BYTES, MADV_HUGEPAGE);
    region = memory;
}

/* Takes the first free run of that length among the first usable_slots.  If there is none, counts a shortage and returns NULL. */
static void *place_locked(struct run run, size_t usable_slots)
{
    size_t first = 0, end = 0; /* the run of free slots that the search has just passed */

    while (end - first < run.slots && end < usable_slots) {
        if (runs[end].slots == 0) {
            end++;
        } else {
            end += runs[end].slots;
            first = end;
        }
    }
    if (end - first < run.slots) {
        atomic_fetch_add(&shortages, 1);
        return NULL;
    }
    runs[first] = run;
    if (run.is_kept)
        kept_slots += run.slots;
    return region + first * SLOT_BYTES;
}

static void *take(size_t bytes, uint64_t pool_bytes, bool is_kept)
{
    size_t usable_slots = (size_t)min_u64(pool_bytes / 8 * POOL_EIGHTHS / SLOT_BYTES, SLOTS);
    size_t slots = (bytes + SLOT_BYTES - 1) / SLOT_BYTES;
    void *buffer = NULL;

    CHECK(bytes > 0);
    pthread_once(&region_once, allocate_region);
    if (region == NULL || slots > usable_slots)
        return NULL;
    pthread_mutex_lock(&lock);
    if (!is_kept || kept_slots + slots <= usable_slots / 2)
        buffer = place_locked((struct run){.slots = (uint16_t)slots, .is_kept = is_kept}, usable_slots);
    pthread_mutex_unlock(&lock);
    return buffer;
}

void *direct_buffer_new(size_t bytes, uint64_t pool_bytes)
{
    void *buffer = take(bytes, pool_bytes, true);

    return buffer != NULL ? buffer : memory_io_buffer(bytes);
}

void *direct_buffer_borrow(size_t bytes, uint64_t pool_bytes)
{
    return take(bytes, pool_bytes, false);
}

uint64_t direct_buffer_shortages(void)
{
    return atomic_load(&shortages);
}

void direct_buffer_free(void *buffer)
{
    uintptr_t start = (uintptr_t)region, offset = (uintptr_t)buffer - start;

    if (start == 0 || offset >= REGION_BYTES) {
        free(buffer);
        return;
    }
    struct run *run = &runs[offset / SLOT_BYTES];

    pthread_mutex_lock(&lock);
    CHECK(run->slots != 0);
    if (run->is_kept)
        kept_slots -= run->slots;
    *run = (struct run){0};
    pthread_mutex_unlock(&lock);
}
