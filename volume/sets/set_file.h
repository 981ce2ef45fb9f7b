/* Stores the replica sets of a data directory twice: in dfs.sets and in dfs.sets.2.
 *
 *   OFFSET  SIZE  MEANING (numbers are big-endian)
 *        0     8  "dfssets1"
 *        8     4  CRC-32C of all that follows, up to the end of the body
 *       12     4  bytes of the body
 *       16     8  serial: of two intact files, the one with the greater serial is used
 *       24        the body, followed by reserved space
 *
 * The files are written in place, one after the other, and each is flushed.  So a change fits on a full disk, a crash tears at most
 * one file, and a damaged or lost file does not bring back older sets.  A file that returns EIO is replaced by a new one.
 * Calls block; one thread at a time. */
#ifndef DFS_VOLUME_SETS_SET_FILE_H
#define DFS_VOLUME_SETS_SET_FILE_H

#include "needle/bytes.h"

#define SET_FILE_NAME "dfs.sets"
#define SET_FILE_HEAD_BYTES 24u

/* Set `dir` and zero the rest before use. */
struct set_file {
    const char *dir; /* borrowed */
    bool uneven;     /* the two files differ, and should be rewritten */

    /* private */
    uint64_t serial;
    unsigned first; /* the file that can be overwritten without loss */
    bool named;     /* the directory entries have been flushed */
};

/* *body points into `file`.  DFS_ECORRUPT.  Pure. */
int set_file_decode(struct bytes file, uint64_t *serial, struct bytes *body);
/* Returns the newest body, malloc'd. DFS_ENOTFOUND: neither file exists. DFS_ECORRUPT: neither is usable. */
int set_file_read(struct set_file *f, char **body, size_t *bytes);
/* After a failure or a crash, the directory has either this body or the previous one. DFS_ENOSPC, DFS_EIO and so on. */
int set_file_write(struct set_file *f, struct bytes body);

#endif
