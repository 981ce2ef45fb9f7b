/* Reads a file from the disk with O_DIRECT, leaving the page cache unchanged. The scrub, which checks stored records for damage,
 * needs this, because a cached page says nothing about what is on the disk.
 *
 * The reader falls back to buffered reads if the file system has no direct I/O. An unreadable page does not fail a read, but is
 * reported as *lost*. Internal to the engine. Calls block; one thread at a time. */
#ifndef DFS_VOLUME_ENGINE_RECORDS_DIRECT_READER_H
#define DFS_VOLUME_ENGINE_RECORDS_DIRECT_READER_H

#include <stdint.h>

#include "net/sys/memory.h"
#include "volume/engine/core/volume.h"

#define DIRECT_READER_WINDOW_BYTES     (1u << 20)
#define DIRECT_READER_READ_MAX         (DIRECT_READER_WINDOW_BYTES / 4)
/* Each failed read may take seconds, so the file is abandoned after this many. */
#define DIRECT_READER_FAILED_READS_MAX 4096u

/* The caller sets the fields before "private". */
struct direct_reader {
    int fd;                        /* -1 before direct_reader_open() */
    const struct volume_gen *gen;  /* the open volume's files, if this file is its .dat; otherwise NULL */
    uint64_t end;                  /* nothing past this offset is read */
    /* Receives the number of bytes that are about to be read, may sleep, and cancels the read by returning an error. */
    int (*pace)(void *arg, uint64_t bytes);
    void *arg;

    /* private */
    bool direct; /* the file is open with O_DIRECT */
    uint8_t *window; /* a buffer with the file's bytes [window_pos, window_end) */
    uint64_t window_pos, window_end;
    bool lost[DIRECT_READER_WINDOW_BYTES / MEMORY_PAGE_BYTES_MIN];
    uint32_t failed_reads;
};

/* Opens the file. Returns the errors of disk_open(), or DFS_ENOMEM. Call direct_reader_close() even after an error. */
int direct_reader_open(struct direct_reader *p, const char *path);
void direct_reader_close(struct direct_reader *p);
/* Reads n <= DIRECT_READER_READ_MAX bytes at pos; *out is valid until the next call. Unreadable pages are returned as zeros and
 * set *lost, which is never cleared. DFS_EIO: too many pages were unreadable. Also returns the errors of pace(). */
int direct_reader_read(struct direct_reader *p, uint64_t pos, size_t n, const uint8_t **out, bool *lost);
/* Returns whether the file was abandoned, because too many of its pages were unreadable. */
static inline bool direct_reader_has_failed(const struct direct_reader *p)
{
    return p->failed_reads > DIRECT_READER_FAILED_READS_MAX;
}
/* Makes the next read go to the disk again. */
static inline void direct_reader_invalidate(struct direct_reader *p)
{
    p->window_pos = p->window_end = 0;
}

#endif
