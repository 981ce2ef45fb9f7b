/* Simulates direct reads, which bypass the page cache and so do not see writes whose flush failed. See simdisk.h. */
#include <string.h>
#include <unistd.h>

#include "needle/check.h"
#include "tests/support/simdisk_impl.h"

/* Bytes [pos, pos + n) of a file. */
struct view {
    uint8_t *buf;
    uint64_t pos, n;
};

/* Puts what stands at `at` of the file into the view, as far as it is in there; from NULL: zeros. */
static void put(struct view *v, uint64_t at, const uint8_t *from, uint64_t n)
{
    uint64_t first = at > v->pos ? at : v->pos, end = at + n < v->pos + v->n ? at + n : v->pos + v->n;

    if (first >= end)
        return;
    if (from == NULL)
        memset(v->buf + (first - v->pos), 0, end - first);
    else
        memcpy(v->buf + (first - v->pos), from + (first - at), end - first);
}

static void undo(struct view *v, const struct sim_op *op)
{
    put(v, op->pos, NULL, op->n);
    put(v, op->pos, op->old, op->old_n);
}

static void redo(struct view *v, const struct sim_op *op)
{
    if (op->lost)
        return;
    put(v, op->pos, op->kind == SIM_WRITE ? op->data : NULL, op->kind == SIM_TRUNCATE ? UINT64_MAX - op->pos : op->n);
}

static bool lost_any(const struct sim_inode *inode)
{
    const struct sim_op *op = inode->first;

    while (op != NULL && !op->lost)
        op = op->next;
    return op != NULL;
}

ssize_t sim_read_direct(const struct sim_inode *inode, int fd, void *buf, size_t n, uint64_t pos)
{
    struct view v = {.buf = buf, .pos = pos, .n = n};
    ssize_t got = pread(fd, buf, n, (off_t)pos);

    if (got <= 0 || !lost_any(inode))
        return got;
    v.n = (uint64_t)got;
    for (const struct sim_op *op = inode->last; op != NULL; op = op->prev)
        undo(&v, op);
    for (const struct sim_op *op = inode->first; op != NULL; op = op->next)
        redo(&v, op);
    return got;
}
