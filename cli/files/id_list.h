/* Parses a list of file ids as a stream, with bounded memory.
 *
 * A list is any sequence of lines with one id each, JSON objects with the member "fid", and JSON arrays of such objects or of ids.
 * That covers the output of upload, delete and ls.  Blank lines, blanks or quotes around an id, CR and a UTF-8 byte order mark are
 * accepted.  Anything else ends the list with an error, so that no id is ever guessed.  One thread at a time. */
#ifndef DFS_CLI_FILES_ID_LIST_H
#define DFS_CLI_FILES_ID_LIST_H

#include <jansson.h>
#include <stdint.h>

#include "needle/fid.h"

/* The caller zeroes it and sets `fd`, which it still owns. */
struct id_list {
    int fd;
    uint64_t line;  /* of the last item or error, counted from 0 */
    int read_errno; /* after DFS_EIO */
    char why[200];  /* after DFS_EPROTO; it completes a sentence that begins with "line N" */

    /* private */
    enum { ID_LIST_OUTSIDE, ID_LIST_FIRST, ID_LIST_AFTER_VALUE, ID_LIST_AFTER_COMMA } in_array;
    bool is_at_end, after_cr;
    size_t at, end, value_bytes;
    unsigned char buffer[16384];
};

struct id_list_item {
    bool has_id; /* false: an object without a valid "fid", as upload prints for a file that has failed */
    struct fid fid;
    json_t *object; /* NULL for a plain id; the caller releases it */
};

/* Waits for the next item.  Returns 1, 0 at the end of the list, DFS_EPROTO or DFS_EIO.  Do not call it again after an error. */
int id_list_next(struct id_list *l, struct id_list_item *out);
/* Whether the next item has begun to arrive, or the list has ended.  Does not wait. */
bool id_list_is_ready(struct id_list *l);

#endif
