/* The bytes of a data folder's sets, kept twice: in dfs.sets and in dfs.sets.2.
 *
 *   OFFSET  SIZE  MEANING (numbers are big-endian)
 *        0     8  "dfssets1"
 *        8     4  CRC-32C of all that follows, up to the end of the body
 *       12     4  bytes of the body
 *       16     8  serial: of two sound files the greater one counts
 *       24        the body; behind it room to grow
 *
 * The files are written in place, one after the other, and each is flushed.  So a full disk takes a change, a crash tears at most
 * one file, and a damaged or lost file does not bring back older sets.  Calls block; one thread at a time. */
#ifndef DFS_VOLUME_SETS_SET_FILE_H
#define DFS_VOLUME_SETS_SET_FILE_H

#include "needle/bytes.h"

#define SET_FILE_NAME "dfs.sets"
#define SET_FILE_HEAD_BYTES 24u

/* Begins zeroed but for dir. */
struct set_file {
    const char *dir; /* borrowed */
    bool uneven;     /* the two files differ: they should be written */

    /* private */
    uint64_t serial;
    unsigned first; /* the one that may be overwritten without a loss */
    bool named;     /* the folder has been flushed */
};

/* *body points into `file`.  DFS_ECORRUPT.  Pure. */
int set_file_decode(struct bytes file, uint64_t *serial, struct bytes *body);
/* The newest body, malloc'd.  DFS_ENOTFOUND: there is neither file; DFS_ECORRUPT: neither can be used. */
int set_file_read(struct set_file *f, char **body, size_t *bytes);
/* After a failure or a crash the folder has this body or the one before.  DFS_ENOSPC, DFS_EIO and so on. */
int set_file_write(struct set_file *f, struct bytes body);

#endif
