/* Writes, late deletes, reads. */
#include "bench/benchmark_source.h"

#include <stdlib.h>

#include "bench/load/interrupt.h"
#include "bench/load/payload.h"
#include "bench/object_list.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define KEPT_FLUSH_NS (2 * NS_PER_MS) /* a system call for each id would cost a fast run over 1 % of its rate */

struct benchmark_delete {
    struct benchmark_delete *next;
    struct fid fid;
    uint64_t due_ns;
};

static bool is_over(const struct benchmark_source *s)
{
    return s->begun >= s->total || s->list_rc != 0 || interrupt_came();
}

/* ---- the list ---- */

/* The file's owner looks for errors. */
static void keep_lines(struct benchmark_source *s)
{
    uint64_t now_ns = clock_mono_ns();

    fwrite(s->lines, 1, s->lines_n, s->kept);
    if (now_ns >= s->flushed_ns + KEPT_FLUSH_NS) {
        fflush(s->kept);
        s->flushed_ns = now_ns;
    }
}

static void write_lines(struct benchmark_source *s)
{
    int rc = s->lines_n > 0 ? list_file_append(s->list_out, bytes_of(s->lines, s->lines_n)) : 0;

    if (s->kept != NULL && s->lines_n > 0)
        keep_lines(s);
    s->lines_n = 0;
    if (s->list_rc == 0)
        s->list_rc = rc;
}

static void add_line(struct benchmark_source *s, const struct fid *fid)
{
    if (s->lines_n + FID_TEXT_MAX > sizeof s->lines)
        write_lines(s);
    s->lines_n += fid_format(fid, s->lines + s->lines_n);
    s->lines[s->lines_n++] = '\n';
    s->listed++;
}

/* ---- content that does not follow from the id ---- */

static void add_content(struct benchmark_source *s, const struct load_op *op)
{
    struct benchmark_contents *c = s->contents;

    if (ARRAY_RESERVE(c->entries, c->cap, c->count + 1))
        c->entries[c->count++] = (struct benchmark_content){op->fid.key, op->content_id};
    else if (s->list_rc == 0)
        s->list_rc = DFS_ENOMEM;
}

static int compare_keys(const void *a, const void *b)
{
    const struct benchmark_content *x = a, *y = b;

    return (x->key > y->key) - (x->key < y->key);
}

static const struct benchmark_content *find_content(const struct benchmark_contents *c, uint64_t key)
{
    struct benchmark_content wanted = {.key = key};

    return c->count > 0 ? bsearch(&wanted, c->entries, c->count, sizeof wanted, compare_keys) : NULL;
}

/* ---- deletes ---- */

/* False without memory for it. */
static bool delete_later(struct benchmark_source *s, const struct fid *fid, uint64_t now_ns)
{
    struct benchmark_delete *d = malloc(sizeof *d);

    if (d == NULL)
        return false;
    *d = (struct benchmark_delete){.fid = *fid, .due_ns = now_ns + BENCHMARK_DELETE_AFTER_MS * 1000000ull};
    *s->last = d;
    s->last = &d->next;
    s->deletes++;
    return true;
}

static struct fid take_delete(struct benchmark_source *s)
{
    struct benchmark_delete *d = s->first;
    struct fid fid = d->fid;

    s->first = d->next;
    if (s->first == NULL)
        s->last = &s->first;
    free(d);
    return fid;
}

static enum load_next next_delete(struct benchmark_source *s, struct load_op *op)
{
    if (s->first == NULL)
        return is_over(s) && s->ended == s->begun ? LOAD_NO_MORE : LOAD_WAIT;
    if (s->first->due_ns > clock_mono_ns())
        return LOAD_WAIT;
    *op = (struct load_op){.kind = LOAD_DELETE, .fid = take_delete(s)};
    return LOAD_DO;
}

/* ---- the sources ---- */

static enum load_next next_write(void *arg, uint32_t slot, struct load_op *op)
{
    struct benchmark_source *s = arg;

    write_lines(s);
    if (slot >= s->slots)
        return next_delete(s, op);
    if (is_over(s))
        return LOAD_NO_MORE;
    s->begun++;
    op->kind = LOAD_WRITE;
    op->size_bytes = s->size_bytes;
    return LOAD_DO;
}

static void write_done(void *arg, uint32_t, const struct load_op *op, int rc, uint64_t end_ns)
{
    struct benchmark_source *s = arg;

    if (s->kept != NULL && op->fid.key != 0 && (op->kind == LOAD_DELETE ? rc != 0 : object_list_doubts(rc))) {
        char fid[FID_TEXT_MAX];

        fid_format(&op->fid, fid);
        fprintf(s->kept, OBJECT_LIST_MAYBE "%s\n", fid);
        s->has_doubts = true;
    }
    if (op->kind == LOAD_DELETE)
        return;
    s->ended++;
    if (rc != 0)
        return;
    if (op->content_id != 0)
        add_content(s, op);
    if (s->delete_percent == 0 || rand_below(100) >= s->delete_percent || !delete_later(s, &op->fid, end_ns))
        add_line(s, &op->fid);
}

static enum load_next next_read(void *arg, uint32_t slot, struct load_op *op)
{
    struct benchmark_source *s = arg;
    const struct list *l = s->list;

    if (slot >= s->slots || is_over(s))
        return LOAD_NO_MORE;
    op->kind = LOAD_READ;
    op->fid = l->fids[s->begun++ % l->count];
    const struct benchmark_content *content = find_content(s->contents, op->fid.key);
    op->foreign = content == NULL && l->foreign;
    op->content_id = content != NULL ? content->content_id : 0;
    op->size_bytes = content != NULL ? payload_bytes(op->content_id, s->size_bytes) : payload_bytes(op->fid.key, l->size_bytes);
    return LOAD_DO;
}

struct load_source benchmark_write_source(struct benchmark_source *s)
{
    s->last = &s->first;
    return (struct load_source){next_write, write_done, s};
}

struct load_source benchmark_read_source(struct benchmark_source *s)
{
    if (s->contents->count > 0)
        qsort(s->contents->entries, s->contents->count, sizeof *s->contents->entries, compare_keys);
    return (struct load_source){next_read, NULL, s};
}

void benchmark_source_end(struct benchmark_source *s)
{
    write_lines(s);
    while (s->first != NULL)
        take_delete(s);
}
