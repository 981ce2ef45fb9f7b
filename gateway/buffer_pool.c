/* A stack of anonymous mappings for each size.  Under AddressSanitizer a spare buffer is poisoned, as freed memory is. */
#include "gateway/buffer_pool.h"

#include <stdlib.h>
#include <sys/mman.h>

#include "needle/bytes.h"
#include "needle/check.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(p, n)   ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(p, n) ((void)0)
#endif

#define PERIOD_MS 1000u

struct spare_buffer {
    struct spare_buffer *next;
};

static uint32_t bytes_of_class(unsigned size_class)
{
    return (POOLED_MIN_BYTES / 4 << size_class / 4) * (4 + size_class % 4);
}

static unsigned class_of(uint32_t bytes)
{
    unsigned size_class = 4 * (unsigned)(__builtin_clz(POOLED_MIN_BYTES) - __builtin_clz(bytes));

    CHECK(bytes <= BUFFER_BYTES_MAX);
    while (bytes_of_class(size_class) < bytes)
        size_class++;
    return size_class;
}

uint32_t buffer_capacity(uint32_t bytes)
{
    return bytes < POOLED_MIN_BYTES ? bytes : bytes_of_class(class_of(bytes));
}

static char *pop(struct buffer_pool *p, unsigned size_class)
{
    struct spare_list *list = &p->spares[size_class];
    struct spare_buffer *spare = list->first;

    ASAN_UNPOISON_MEMORY_REGION(spare, bytes_of_class(size_class));
    list->first = spare->next;
    list->count--;
    list->fewest = (uint32_t)min_u64(list->fewest, list->count);
    list->surplus = (uint32_t)min_u64(list->surplus, list->count);
    p->spare_bytes -= bytes_of_class(size_class);
    return (char *)spare;
}

static void unmap_spare(struct buffer_pool *p, unsigned size_class)
{
    munmap(pop(p, size_class), bytes_of_class(size_class));
    p->mapped_bytes -= bytes_of_class(size_class);
}

static void unmap_spares_above(struct buffer_pool *p, uint64_t mapped_bytes)
{
    for (unsigned size_class = BUFFER_CLASSES; size_class-- > 0 && p->mapped_bytes > mapped_bytes;)
        while (p->spares[size_class].count > 0 && p->mapped_bytes > mapped_bytes)
            unmap_spare(p, size_class);
}

char *buffer_pool_get(struct buffer_pool *p, uint32_t bytes)
{
    if (bytes < POOLED_MIN_BYTES)
        return malloc(bytes);

    unsigned size_class = class_of(bytes);
    if (p->spares[size_class].count > 0)
        return pop(p, size_class);

    void *fresh = mmap(NULL, bytes_of_class(size_class), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (fresh == MAP_FAILED)
        return NULL;
    p->mapped_bytes += bytes_of_class(size_class);
    if (p->limit_bytes != 0)
        unmap_spares_above(p, p->limit_bytes);
    if (p->spare_limit_bytes != 0)
        unmap_spares_above(p, p->mapped_bytes - p->spare_bytes + p->spare_limit_bytes);
    return fresh;
}

void buffer_pool_put(struct buffer_pool *p, char *buffer, uint32_t bytes)
{
    if (buffer == NULL || bytes < POOLED_MIN_BYTES) {
        free(buffer);
        return;
    }
    unsigned size_class = class_of(bytes);
    struct spare_list *list = &p->spares[size_class];
    struct spare_buffer *spare = (void *)buffer;

    spare->next = list->first;
    list->first = spare;
    list->count++;
    p->spare_bytes += bytes_of_class(size_class);
    ASAN_POISON_MEMORY_REGION(spare, bytes_of_class(size_class));
    if (p->limit_bytes != 0)
        unmap_spares_above(p, p->limit_bytes);
    if (p->timer.loop != NULL && !loop_timer_pending(&p->timer))
        loop_timer_set(&p->timer, p->period_ms);
}

void buffer_pool_end_period(struct buffer_pool *p, bool all)
{
    for (struct spare_list *list = p->spares; list < p->spares + BUFFER_CLASSES; list++) {
        list->surplus = all ? list->count : list->fewest;
        list->fewest = list->count;
    }
}

/* Returns BUFFER_CLASSES if there is none. */
static unsigned class_with_surplus(const struct buffer_pool *p)
{
    unsigned size_class = 0;

    while (size_class < BUFFER_CLASSES && p->spares[size_class].surplus == 0)
        size_class++;
    return size_class;
}

bool buffer_pool_shrink(struct buffer_pool *p)
{
    unsigned size_class = p->spare_bytes != 0 ? class_with_surplus(p) : BUFFER_CLASSES;

    if (size_class == BUFFER_CLASSES)
        return false;
    p->spares[size_class].surplus--;
    unmap_spare(p, size_class);
    return class_with_surplus(p) != BUFFER_CLASSES;
}

static void on_timer(void *arg)
{
    struct buffer_pool *p = arg;

    if (class_with_surplus(p) == BUFFER_CLASSES)
        buffer_pool_end_period(p, false);
    if (buffer_pool_shrink(p))
        loop_timer_set(&p->timer, 0);
    else if (p->spare_bytes != 0)
        loop_timer_set(&p->timer, p->period_ms);
}

void buffer_pool_init(struct buffer_pool *p, struct loop *loop, uint64_t limit_bytes)
{
    *p = (struct buffer_pool){.limit_bytes = limit_bytes, .period_ms = PERIOD_MS};
    loop_timer_init(&p->timer, loop, on_timer, p);
}

void buffer_pool_release(struct buffer_pool *p)
{
    unmap_spares_above(p, 0);
    loop_timer_release(&p->timer);
}
