/* A file as the disk has it: read past the page cache, which stays as it is.  Where the file system cannot do that, plain reads
 * are used.  Internal to the engine.  Calls block; one thread at a time. */
#ifndef DFS_VOLUME_ENGINE_SCRUB_DIRECT_READER_H
#define DFS_VOLUME_ENGINE_SCRUB_DIRECT_READER_H

#include <stdbool.h>
#include <stdint.h>

#include "net/sys/memory.h"
#include "volume/engine/volume.h"

#define DIRECT_READER_WINDOW_BYTES     (1u << 20)
#define DIRECT_READER_READ_MAX         (DIRECT_READER_WINDOW_BYTES / 4)
/* A disk may take seconds for each.  With more of them the file is given up. */
#define DIRECT_READER_FAILED_READS_MAX 4096u

struct direct_reader {
    int fd;                        /* -1 before direct_reader_open() */
    const struct volume_gen *gen;  /* if it is a .dat */
    uint64_t end;                  /* nothing behind it is asked for */
    int (*pace)(void *arg, uint64_t bytes);
    void *arg;

    /* private */
    bool direct;
    uint8_t *window;
    uint64_t window_pos, window_end;
    bool lost[DIRECT_READER_WINDOW_BYTES / MEMORY_PAGE_BYTES_MIN];
    uint32_t failed_reads;
};

/* The errors of disk_open(), DFS_ENOMEM.  It has to be closed then, too. */
int direct_reader_open(struct direct_reader *p, const char *path);
void direct_reader_close(struct direct_reader *p);
/* n bytes at pos, DIRECT_READER_READ_MAX at most, valid until the next call.  Pages that cannot be read come as zeros, and set
 * *lost, which is never cleared.  DFS_EIO: there were too many; the errors of pace(). */
int direct_reader_read(struct direct_reader *p, uint64_t pos, size_t n, const uint8_t **out, bool *lost);
static inline bool direct_reader_has_failed(const struct direct_reader *p)
{
    return p->failed_reads > DIRECT_READER_FAILED_READS_MAX;
}
/* The next read asks the disk again. */
static inline void direct_reader_invalidate(struct direct_reader *p)
{
    p->window_pos = p->window_end = 0;
}

#endif
