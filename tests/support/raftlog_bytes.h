/* A write of the masters' log as plain bytes, for tests whose disk is memory. */
#ifndef DFS_TESTS_SUPPORT_RAFTLOG_BYTES_H
#define DFS_TESTS_SUPPORT_RAFTLOG_BYTES_H

#include "master/raft/raftlog.h"
#include "needle/check.h"

static inline int journal_bytes_put(void *arg, uint64_t at, struct bytes piece)
{
    struct codec *file = arg;

    while (file->rc == 0 && file->n < at + piece.n)
        codec_u8(file, &(uint8_t){0});
    if (file->rc == 0)
        memcpy(file->out + at, piece.p, piece.n);
    return file->rc;
}

/* The next write, into an empty writer.  True: it is the whole file. */
static inline bool journal_take_bytes(struct raftlog *j, struct codec *out)
{
    struct raftlog_write w = {0};
    bool whole = j->whole;

    raftlog_take(j, &w);
    if (whole)
        CHECK(raftlog_write_whole(&w, journal_bytes_put, out) == 0);
    else
        codec_append(out, codec_written(&w.bytes));
    raftlog_write_release(&w);
    return whole;
}

#endif
