/* A slot of the window is free, being filled by the caller, or being written. */
#include "net/client/chunk_writer.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/object_form.h"
#include "net/sys/memory.h"

struct chunk_slot {
    struct object_op op;
    struct object_form form;
    char *buffer; /* allocated at its first use */
    size_t buffer_bytes;
    struct bytes content;
    uint32_t index; /* in the list */
    bool is_writing;
};

/* Ends the writer from the loop, so that done() never runs inside a call of the caller.  Writes in flight are waited for: one that
 * is cancelled could be stored after the caller has deleted it. */
static void end_when_idle(struct chunk_writer *w)
{
    if (w->running == 0)
        loop_timer_set(&w->end, 0);
}

static void fail(struct chunk_writer *w, int rc, const char *error)
{
    if (w->rc == 0) {
        w->rc = rc;
        snprintf(w->error, sizeof w->error, "%s", error != NULL ? error : dfs_err_text(rc));
    }
    end_when_idle(w);
}

static void on_end(void *arg)
{
    struct chunk_writer *w = arg;

    for (uint32_t i = 0; i < w->window; i++) {
        object_cancel(&w->slots[i].op);
        free(w->slots[i].buffer);
    }
    loop_timer_release(&w->end);
    free(w->slots);
    w->slots = w->filling = NULL;
    w->done(w, w->rc);
}

static void on_stored(struct object_op *op, int rc)
{
    struct chunk_slot *s = CONTAINER_OF(op, struct chunk_slot, op);
    struct chunk_writer *w = op->req.arg;

    w->list.chunks[s->index].fid = op->fid;
    w->servers[s->index] = op->addr;
    s->is_writing = false;
    s->content.n = 0;
    w->running--;
    if (rc != 0)
        fail(w, rc, op->error);
    else if (w->rc == 0 && !w->is_finishing)
        w->ready(w);
    else
        end_when_idle(w);
}

static int grow_list(struct chunk_writer *w)
{
    uint32_t count = w->list.count + 1;

    if (w->list.count == MANIFEST_CHUNKS_MAX)
        return DFS_ETOOBIG;
    return ARRAY_RESERVE(w->list.chunks, w->list_cap, count) && ARRAY_RESERVE(w->servers, w->server_cap, count) ? 0 : DFS_ENOMEM;
}

static void store_filled(struct chunk_writer *w)
{
    struct chunk_slot *s = w->filling;
    struct object_request *req = &s->op.req;
    int rc = grow_list(w);

    w->filling = NULL;
    if (rc != 0) {
        fail(w, rc, rc == DFS_ETOOBIG ? "the object has too many chunks: use a larger chunk size" : NULL);
        return;
    }
    s->index = w->list.count++;
    w->list.chunks[s->index] = (struct manifest_chunk){.listed = s->index, .offset = w->list.size, .bytes = s->content.n};
    w->list.size += s->content.n;
    *req = (struct object_request){.kind = OBJECT_WRITE, .assign_query = w->each.assign_query, .query = w->each.query,
                                   .ids = w->each.ids, .verb = w->each.verb, .body = &s->content, .body_count = 1,
                                   .headers = BYTES_LIT("Content-Type: application/octet-stream\r\n"), .arg = w, .done = on_stored};
    if (w->name != NULL) {
        char name[288];

        snprintf(name, sizeof name, "%.255s-%u", w->name, s->index + 1);
        object_form_init(&s->form, name, BYTES_LIT("application/octet-stream"));
        object_form_attach(&s->form, s->content, req);
    }
    s->is_writing = true;
    w->running++;
    rc = object_start(w->client, &s->op);
    if (rc != 0)
        on_stored(&s->op, rc);
}

int chunk_writer_start(const struct object_client *c, struct chunk_writer *w)
{
    CHECK(w->window > 0 && w->chunk_bytes > 0 && w->client == NULL);
    w->slots = calloc(w->window, sizeof *w->slots);
    if (w->slots == NULL)
        return DFS_ENOMEM;
    w->client = c;
    loop_timer_init(&w->end, c->loop, on_end, w);
    return 0;
}

/* The size of the chunk that is being filled. */
static size_t chunk_size(const struct chunk_writer *w)
{
    uint64_t grown = (uint64_t)w->chunk_bytes << (w->list.count / CHUNK_WRITER_GROWTH);

    return max_u64(w->chunk_bytes, min_u64(grown, w->grown_bytes_max));
}

size_t chunk_writer_room(struct chunk_writer *w, char **p)
{
    CHECK(w->slots != NULL && !w->is_finishing);
    for (uint32_t i = 0; i < w->window && w->filling == NULL; i++)
        if (!w->slots[i].is_writing)
            w->filling = &w->slots[i];
    struct chunk_slot *s = w->filling;
    if (s == NULL || w->rc != 0)
        return 0;
    if (s->buffer_bytes != chunk_size(w)) { /* the slot is empty, because the size changes only between chunks */
        free(s->buffer);
        s->buffer_bytes = chunk_size(w);
        s->buffer = memory_io_buffer(s->buffer_bytes);
    }
    if (s->buffer == NULL) {
        fail(w, DFS_ENOMEM, NULL);
        return 0;
    }
    s->content.p = s->buffer;
    *p = s->buffer + s->content.n;
    return s->buffer_bytes - s->content.n;
}

void chunk_writer_commit(struct chunk_writer *w, size_t n)
{
    CHECK(w->filling != NULL && n <= w->filling->buffer_bytes - w->filling->content.n);
    w->filling->content.n += n;
    if (w->rc == 0 && w->filling->content.n == w->filling->buffer_bytes)
        store_filled(w);
}

void chunk_writer_finish(struct chunk_writer *w)
{
    CHECK(w->slots != NULL);
    w->is_finishing = true;
    if (w->rc == 0 && w->filling != NULL && w->filling->content.n > 0)
        store_filled(w);
    end_when_idle(w);
}

void chunk_writer_release(struct chunk_writer *w)
{
    CHECK(w->slots == NULL);
    manifest_release(&w->list);
    free(w->servers);
    w->servers = NULL;
}
