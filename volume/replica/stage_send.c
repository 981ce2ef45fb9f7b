/* Supplies the body of an HTTP request from the temporary file that holds an upload. The event loop must not wait for a disk, so
 * worker threads read the file, one piece of STAGE_SEND_BYTES at a time, into a single buffer. The next read begins when the
 * request asks for bytes beyond that piece. */
#include "volume/replica/stage_send.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/memory.h"

static void run_read(struct work *w)
{
    struct stage_send *s = CONTAINER_OF(w, struct stage_send, work);
    s->rc = s->reads_growing ? stage_reader_next_spilled(&s->from, s->buf, s->n) : stage_reader_next(&s->from, s->buf, s->n);
}

static void done_read(struct work *w)
{
    struct stage_send *s = CONTAINER_OF(w, struct stage_send, work);
    s->busy = false;
    if (s->rc != 0)
        s->n = 0;
    s->ready(s, s->rc);
}

int stage_send_next(struct stage_send *s, uint64_t off, struct bytes *out)
{
    uint64_t end = s->growing ? stage_spilled_bytes(s->stage) : stage_bytes(s->stage);
    if (s->busy)
        return DFS_EAGAIN;
    if (s->from.stage == NULL)
        s->from = stage_reader_of(s->stage);
    if (off >= s->off && off < s->off + s->n) {
        *out = bytes_of(s->buf + (off - s->off), s->n - (size_t)(off - s->off));
        return 0;
    }
    if (off >= end)
        return DFS_EAGAIN;
    if (*s->pool == NULL)
        return DFS_ECANCELLED;
    if (s->buf == NULL)
        s->buf = memory_io_buffer(STAGE_SEND_BYTES);
    if (s->buf == NULL)
        return DFS_ENOMEM;
    if (off != s->from.pos) { /* the request starts over on another connection */
        CHECK(off == 0);
        s->from = stage_reader_of(s->stage);
    }
    s->off = off;
    s->n = (size_t)min_u64(end - off, STAGE_SEND_BYTES);
    s->reads_growing = s->growing;
    s->busy = true;
    s->work = (struct work){.loop = s->loop, .run = run_read, .done = done_read};
    work_submit(*s->pool, &s->work);
    return DFS_EAGAIN;
}

void stage_send_release(struct stage_send *s)
{
    CHECK(!s->busy);
    free(s->buf);
    s->buf = NULL;
    s->n = 0;
}
