/* Tracks and maps the often-read windows of .dat files (hot_windows.h), in one set-associative table for the whole process.  A
 * *window* is an aligned range of HOT_WINDOW_BYTES in a volume's data file.  A periodic *sweep* clears the entries of idle windows.
 *
 * An entry first only counts the bytes that were copied from its window, and gets a mapping when they reach HOT_BYTES.  A mapped
 * window keeps its entry while it is used, so a working set that exceeds the table causes no stream of mmap() and munmap().  Each
 * set has a lock.  Event loops only try it, and do without the window if it is taken. */
#include "volume/engine/core/hot_windows.h"

#include <pthread.h>
#include <stdalign.h>
#include <stdatomic.h>
#include <sys/mman.h>

#include "needle/check.h"
#include "net/sys/disk.h"
#include "volume/engine/core/volume.h"

#define SETS          64u
#define WAYS          4u
/* Consecutive windows of a file are in consecutive sets, and those of the file with the next descriptor begin this many sets
 * away. */
#define FILE_STRIDE   39u
/* A mapping is longer than its window, because a range that begins in the window may end after it. */
#define MAPPING_BYTES (HOT_WINDOW_BYTES + HOT_RANGE_BYTES_MAX)
#define HOT_BYTES     (2 * HOT_WINDOW_BYTES)
#define LINE_BYTES    64

struct window {
    const struct volume_gen *gen; /* the open data file that the window is in; NULL if the entry is free */
    uint64_t start;               /* the window's offset in the file */
    uint32_t copied_bytes;        /* read from the window since the last sweep; counted only until it is mapped */
    char *mapping;                /* NULL while the window is not mapped */
    atomic_bool is_used;          /* the window was mapped or inspected since the last sweep */
};

struct window_set {
    alignas(LINE_BYTES) pthread_rwlock_t lock; /* shared during an inspection, and exclusive for every change */
    struct window ways[WAYS];
};

static struct window_set sets[SETS] = {[0 ... SETS - 1].lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP};
static _Atomic uint64_t covered_bytes; /* the total size of the mapped windows */

static uint64_t start_of(uint64_t pos)
{
    return pos - pos % HOT_WINDOW_BYTES;
}

static struct window_set *set_of(const struct volume_gen *g, uint64_t pos)
{
    return &sets[((uint64_t)g->fd * FILE_STRIDE + pos / HOT_WINDOW_BYTES) % SETS];
}

static struct window *find_locked(struct window_set *s, const struct volume_gen *g, uint64_t pos)
{
    for (struct window *w = s->ways; w < s->ways + WAYS; w++)
        if (w->gen == g && w->start == start_of(pos))
            return w;
    return NULL;
}

/* Gives the window at `pos` an entry, in place of the unmapped window from which the least was copied.  Returns NULL if all windows
 * of the set are mapped. */
static struct window *add_locked(struct window_set *s, const struct volume_gen *g, uint64_t pos)
{
    struct window *coldest = NULL;

    for (struct window *w = s->ways; w < s->ways + WAYS; w++)
        if (w->mapping == NULL && (coldest == NULL || w->copied_bytes < coldest->copied_bytes))
            coldest = w;
    if (coldest != NULL)
        *coldest = (struct window){.gen = g, .start = start_of(pos)};
    return coldest;
}

/* Maps the window, unless that fails or would exceed limit_bytes.  The count of copied bytes starts over in either case. */
static void map_locked(struct window *w, uint64_t limit_bytes)
{
    uint64_t others_bytes = atomic_fetch_add(&covered_bytes, HOT_WINDOW_BYTES);

    w->copied_bytes = 0;
    if (others_bytes + HOT_WINDOW_BYTES <= limit_bytes)
        w->mapping = disk_map(w->gen->fd, w->start, MAPPING_BYTES);
    if (w->mapping == NULL) {
        atomic_fetch_sub(&covered_bytes, HOT_WINDOW_BYTES);
        return;
    }
    (void)madvise(w->mapping, MAPPING_BYTES, MADV_RANDOM); /* or else a page fault could start readahead */
    atomic_store_explicit(&w->is_used, true, memory_order_relaxed);
}

static void clear_locked(struct window *w)
{
    if (w->mapping != NULL) {
        disk_unmap(w->mapping, MAPPING_BYTES);
        atomic_fetch_sub(&covered_bytes, HOT_WINDOW_BYTES);
    }
    *w = (struct window){0};
}

void hot_windows_count_copy(const struct volume_gen *g, uint64_t pos, uint32_t bytes, uint64_t limit_bytes)
{
    struct window_set *s = set_of(g, pos);

    if (pthread_rwlock_trywrlock(&s->lock) != 0)
        return;
    struct window *w = find_locked(s, g, pos);

    if (w == NULL)
        w = add_locked(s, g, pos);
    if (w != NULL && w->mapping == NULL) {
        w->copied_bytes += bytes;
        if (w->copied_bytes >= HOT_BYTES)
            map_locked(w, limit_bytes);
    }
    pthread_rwlock_unlock(&s->lock);
}

bool hot_windows_inspect(const struct volume_gen *g, uint64_t pos, uint32_t bytes, bus_guard_fn *inspect, const void *arg)
{
    struct window_set *s = set_of(g, pos);
    bool result = false;

    CHECK(bytes <= HOT_RANGE_BYTES_MAX);
    if (pthread_rwlock_tryrdlock(&s->lock) != 0)
        return false;
    struct window *w = find_locked(s, g, pos);

    if (w != NULL && w->mapping != NULL && disk_resident(g->residency, pos, bytes)) {
        atomic_store_explicit(&w->is_used, true, memory_order_relaxed);
        result = bus_guard_call(bytes_of(w->mapping + (pos - w->start), bytes), inspect, arg);
    }
    pthread_rwlock_unlock(&s->lock);
    return result;
}

void hot_windows_release(const struct volume_gen *g)
{
    for (struct window_set *s = sets; s < sets + SETS; s++) {
        pthread_rwlock_wrlock(&s->lock);
        for (struct window *w = s->ways; w < s->ways + WAYS; w++)
            if (w->gen == g)
                clear_locked(w);
        pthread_rwlock_unlock(&s->lock);
    }
}

void hot_windows_sweep(void)
{
    for (struct window_set *s = sets; s < sets + SETS; s++) {
        pthread_rwlock_wrlock(&s->lock);
        for (struct window *w = s->ways; w < s->ways + WAYS; w++)
            if (!atomic_exchange_explicit(&w->is_used, false, memory_order_relaxed))
                clear_locked(w);
        pthread_rwlock_unlock(&s->lock);
    }
}
