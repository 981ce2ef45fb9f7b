/* Which pages of a file are in memory, by mincore() over mappings that nobody ever reads through.
 *
 * A mapping may reach far beyond the end of the file and costs address space only, so a growing file is mapped ahead, in parts
 * that double: part 0 covers the first 4 GiB, part k >= 1 the stretch [4 GiB << (k-1), 4 GiB << k).  A part is mapped by whoever
 * asks first and stays until the end: no address is ever given back under a thread that looks at it.
 *
 * A process has 128 TiB of address space and 65,530 mappings on common kernels, and thousands of volumes of 30 GB reserve more than
 * that.  So what all files together keep mapped is bounded; beyond that each question maps just the bytes that it is about, and
 * costs two system calls more.
 *
 * Since Linux 5.2 the kernel tells the truth only to those who own the file or may write to it; to others every page is in memory
 * (mm/mincore.c, can_do_mincore()).  Owners and modes change while a file is open, so each good answer is held against a page that
 * cannot be there: one behind the end of the longest volume.  Where the kernel says that even this page is there, everything counts
 * as absent. */
#include "net/sys/disk.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/memory.h"

#define PART_SHIFT 32u
#define PARTS 12u /* 8 TiB: where 5-byte offsets end */
#define NEVER_THERE ((uint64_t)1 << (PART_SHIFT + PARTS - 1)) /* 8 TiB */
#define PAGES_AT_ONCE 512u
/* Kept mapped by all files together: an eighth of what there is, in 4,096 parts at most. */
#define MAPPED_MAX ((uint64_t)16 << 40)

static _Atomic uint64_t mapped_bytes;

struct disk_residency {
    int fd;
    _Atomic(void *) part[PARTS];
    _Atomic(void *) beyond; /* one page at NEVER_THERE */
};

int disk_residency_new(int fd, struct disk_residency **out)
{
    struct disk_residency *r = calloc(1, sizeof *r);
    if (r == NULL)
        return DFS_ENOMEM;
    r->fd = fd;
    *out = r;
    return 0;
}

static uint64_t part_start(unsigned k)
{
    return k == 0 ? 0 : (uint64_t)1 << (PART_SHIFT + k - 1);
}

static uint64_t part_bytes(unsigned k)
{
    return (uint64_t)1 << (k == 0 ? PART_SHIFT : PART_SHIFT + k - 1);
}

static unsigned part_of(uint64_t pos)
{
    uint64_t high = pos >> PART_SHIFT;
    return high == 0 ? 0 : 64u - (unsigned)__builtin_clzll(high);
}

static bool take_share(uint64_t bytes)
{
    if (atomic_fetch_add(&mapped_bytes, bytes) + bytes <= MAPPED_MAX)
        return true;
    atomic_fetch_sub(&mapped_bytes, bytes);
    return false;
}

static void unmap_part(void *p, unsigned k)
{
    disk_unmap(p, (size_t)part_bytes(k));
    atomic_fetch_sub(&mapped_bytes, part_bytes(k));
}

/* NULL: it is not kept mapped. */
static char *part_map(struct disk_residency *r, unsigned k)
{
    void *p = atomic_load_explicit(&r->part[k], memory_order_acquire);
    if (p != NULL)
        return p;
    if (!take_share(part_bytes(k)))
        return NULL;
    void *mine = disk_map(r->fd, part_start(k), (size_t)part_bytes(k));
    if (mine == NULL) {
        atomic_fetch_sub(&mapped_bytes, part_bytes(k));
        return NULL;
    }
    if (atomic_compare_exchange_strong_explicit(&r->part[k], &p, mine, memory_order_acq_rel, memory_order_acquire))
        return mine;
    unmap_part(mine, k);
    return p;
}

static bool pages_resident(char *first, size_t pages)
{
    unsigned char vec[PAGES_AT_ONCE];
    size_t page_bytes = memory_page_bytes();
    while (pages > 0) {
        size_t n = pages < PAGES_AT_ONCE ? pages : PAGES_AT_ONCE;
        if (disk_mincore(first, n * page_bytes, vec) != 0)
            return false;
        unsigned char all = 1;
        for (size_t i = 0; i < n; i++)
            all &= vec[i];
        if ((all & 1) == 0)
            return false;
        first += n * page_bytes;
        pages -= n;
    }
    return true;
}

/* By a mapping for this question alone. */
static bool pages_resident_once(const struct disk_residency *r, uint64_t pos, size_t pages)
{
    char *p = disk_map(r->fd, pos, pages * memory_page_bytes());
    if (p == NULL)
        return false;
    bool resident = pages_resident(p, pages);
    disk_unmap(p, pages * memory_page_bytes());
    return resident;
}

static char *page_beyond(struct disk_residency *r)
{
    void *p = atomic_load_explicit(&r->beyond, memory_order_acquire);
    if (p != NULL)
        return p;
    void *mine = disk_map(r->fd, NEVER_THERE, memory_page_bytes());
    if (mine == NULL || atomic_compare_exchange_strong(&r->beyond, &p, mine))
        return mine;
    disk_unmap(mine, memory_page_bytes());
    return p;
}

static bool kernel_tells(struct disk_residency *r)
{
    unsigned char there = 1;
    char *page = r == NULL ? NULL : page_beyond(r);
    return page != NULL && disk_mincore(page, memory_page_bytes(), &there) == 0 && (there & 1) == 0;
}

bool disk_said_resident(struct disk_residency *r, uint64_t pos, uint64_t n)
{
    uint64_t end = pos + n, page_bytes = memory_page_bytes();
    if (r == NULL || end < pos)
        return false;
    pos -= pos % page_bytes;
    while (pos < end) {
        unsigned k = part_of(pos);
        if (k >= PARTS)
            return false;
        char *base = part_map(r, k);
        uint64_t stop = part_start(k) + part_bytes(k);
        if (stop > end)
            stop = end;
        uint64_t pages = (stop - pos + page_bytes - 1) / page_bytes;
        if (base != NULL ? !pages_resident(base + (pos - part_start(k)), (size_t)pages)
                         : !pages_resident_once(r, pos, (size_t)pages))
            return false;
        pos += pages * page_bytes;
    }
    return true;
}

bool disk_resident(struct disk_residency *r, uint64_t pos, uint64_t n)
{
    return disk_said_resident(r, pos, n) && kernel_tells(r);
}

void disk_residency_free(struct disk_residency *r)
{
    if (r == NULL)
        return;
    for (unsigned k = 0; k < PARTS; k++) {
        void *p = atomic_load_explicit(&r->part[k], memory_order_relaxed);
        if (p != NULL)
            unmap_part(p, k);
    }
    void *beyond = atomic_load_explicit(&r->beyond, memory_order_relaxed);
    if (beyond != NULL)
        disk_unmap(beyond, memory_page_bytes());
    free(r);
}
