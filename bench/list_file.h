/* The list of what was written: a file with one id a line, which the read phase, a later run, or `weed benchmark` reads back.
 *
 * Writing: every id that was acknowledged is in the file before its worker asks for anything else, so that whoever kills a
 * server, or this program, finds in it everything that must still be there.  Several threads may append: whole lines, one
 * write(2) a call on an O_APPEND descriptor.  The file is locked while it is written, so that two runs cannot mix their ids.
 *
 * Tools take every line for an id, so nothing else is in it.  That the content can be reckoned from the keys stands in a file
 * beside it, LIST.about: "# dfs benchmark: size=1024 id=3,01637037d6", true of a list that has this id.  Older lists have that as
 * their first line, without an id.  Any other is foreign, and its objects are checked by length and ETag only.
 * A run with -submit writes "submit" in place of the size.  A reader treats its list as foreign, but a cleanup accepts it. */
#ifndef DFS_BENCH_LIST_FILE_H
#define DFS_BENCH_LIST_FILE_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"

#define LIST_FILE_ERROR_MAX 512

struct list_file {
    int fd;
    bool submit; /* the content of the objects does not follow from their ids; set it before the first append */
    /* private */
    char *about; /* the path of the file beside it; NULL: none */
    uint64_t size_bytes;
    atomic_bool about_written;
};

/* The path that was given, or for "" and NULL the usual one, or a user's own if another has that. */
void list_file_path(const char *given, bool will_write, char *out, size_t cap);

/* Creates or truncates.  0, or a negative code with one line in error (no folder, no permission, DFS_EBUSY: another run
 * writes it). */
int list_file_create(struct list_file *f, const char *path, uint64_t size_bytes, char error[LIST_FILE_ERROR_MAX]);

/* Whole lines.  Any thread.  0 or DFS_ENOSPC, DFS_EIO. */
int list_file_append(struct list_file *f, struct bytes lines);

/* Idempotent. */
void list_file_close(struct list_file *f);

/* Formats one line into `error` and returns rc. */
int list_fail(char error[LIST_FILE_ERROR_MAX], int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* A list in memory. */
struct list {
    struct fid *fids;
    size_t count, cap;
    bool foreign;        /* nothing says that it is ours */
    bool submit;         /* it is foreign only because a run with -submit has written it */
    uint64_t size_bytes; /* what -size was, when it is not foreign */
};

/* Empty, and foreign until something says otherwise. */
void list_init(struct list *l);
/* Idempotent: leaves an empty list. */
void list_release(struct list *l);

/* Adds one.  0 or DFS_ENOMEM. */
int list_push(struct list *l, struct fid fid);

/* Whether they have the same ids in the same order. */
bool list_equal(const struct list *a, const struct list *b);

/* Blank lines and comments are skipped; a last line without its end is dropped when it is no id (a writer was killed in it);
 * any other line that is no id is DFS_EINVAL.  error gets one line. */
int list_read(struct list *l, const char *path, char error[LIST_FILE_ERROR_MAX]);

#endif
