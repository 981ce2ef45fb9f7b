/* Reading the .dat of an open volume.  Each read also keeps the marks of checked records right and counts read errors.  Internal to
 * the engine.
 *
 * MARKS.  A read that has to wait for the disk brings pages back into memory that nobody has checked since.  Large records that
 * have a page there lose their mark (known_records.h) before it: what is sent unread must not have come in with another read.
 *
 * READ ERRORS.  A disk that gives VOLUME_READ_ERRORS_MAX of them in a row, whoever read, is not trusted with new data: the volume
 * becomes VOLUME_READ_FAILED, until an operator marks it writable.  One error, or several with a good read in between, do nothing;
 * a good read afterwards does not end that state.  What is in memory says nothing about the disk, so a good read from there ends
 * the row only when reads from there had failed, too. */
#ifndef DFS_VOLUME_ENGINE_READ_GEN_READ_H
#define DFS_VOLUME_ENGINE_READ_GEN_READ_H

#include <stdbool.h>

#include "volume/engine/volume.h"

#define VOLUME_READ_ERRORS_MAX 5u

/* As disk_read() of the whole range; may block. */
int volume_gen_read(const struct volume_gen *g, void *buf, size_t n, uint64_t pos);
/* The same of the next bytes of a record that is being read through (known_records.h); begins: they are its first ones. */
int volume_gen_read_through(const struct volume_gen *g, const struct known_check *check, bool begins, void *buf, size_t n,
                            uint64_t pos);
/* As volume_gen_read(), but a page that cannot be read comes as bytes of 1.  Zeros would verify as an empty file.  These do not,
 * and as a time they are older than any version. */
int volume_gen_salvage(const struct volume_gen *g, void *buf, size_t n, uint64_t pos);
/* As disk_read_cached(): a loop may call it. */
int volume_gen_read_cached(const struct volume_gen *g, void *buf, size_t n, uint64_t pos);
/* One or the other. */
static inline int volume_gen_read_either(const struct volume_gen *g, void *buf, size_t n, uint64_t pos, bool cached)
{
    return cached ? volume_gen_read_cached(g, buf, n, pos) : volume_gen_read(g, buf, n, pos);
}
/* The needle that the row names, without its data; its views point into `trail`.  DFS_ECORRUPT when it is not there. */
int volume_gen_read_needle(const struct volume_gen *g, const struct idx_row *row, uint8_t trail[NEEDLE_TRAILER_MAX],
                           struct needle *n);
/* Before the file is written to, or cut, at pos: where that is inside a page, the kernel reads the rest of the page from the
 * disk. */
void volume_gen_part_of_page(const struct volume_gen *g, uint64_t pos);
/* A call that is not made here (sendfile) could not read the file: err is its errno.  Any thread. */
void volume_gen_read_error(const struct volume_gen *g, int err);
/* A needle was read to its end.  cached: all of it from memory.  Any thread. */
void volume_gen_read_good(const struct volume_gen *g, bool cached);

#endif
