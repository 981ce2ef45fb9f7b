/* Reads the text files that users write: options, keys, policies and the like.  They are UTF-8, or another extension of ASCII.
 * Editors and shells may add a byte order mark, which is dropped, or save them as UTF-16, which is rejected.  Any thread. */
#ifndef DFS_NET_SYS_TEXT_FILE_H
#define DFS_NET_SYS_TEXT_FILE_H

#include "needle/bytes.h"

#define TEXT_FILE_ERROR_MAX 512u
/* What follows the name of a text that has a zero byte. */
#define TEXT_IS_NOT_UTF8    "is not UTF-8, and may be UTF-16: save it as UTF-8"

enum text_source {
    TEXT_REGULAR_FILE, /* a daemon reads it while it runs, and must not wait for a pipe */
    TEXT_ANY_FILE,
    TEXT_FILE_OR_INPUT, /* the path - is standard input */
};

/* The text may hold keys, so it has pages of its own, which no core dump includes. */
struct text_file {
    char *text; /* followed by a NUL; the caller may change it */
    size_t n;
    size_t mapped_bytes;
    char error[TEXT_FILE_ERROR_MAX]; /* names the path and the cause */
};

/* Reads at most `max` bytes, and blocks.  Call text_file_release() in any case.  DFS_ETOOBIG, DFS_EINVAL for what is no file, and
 * the errors of the system.  DFS_EPROTO: it has a zero byte, and the text is then unchanged. */
int text_file_read(const char *path, enum text_source source, size_t max, struct text_file *out);
/* The same for the content of such a file that has arrived in another way, such as in a variable.  `name` is for the error. */
int text_file_copy(const char *name, struct bytes content, struct text_file *out);
void text_file_release(struct text_file *f);

static inline struct bytes text_file_bytes(const struct text_file *f)
{
    return bytes_of(f->text, f->n);
}

/* For a value that was the whole content of a file: it without a byte order mark, and blanks and line breaks at both ends. */
struct bytes text_trim(struct bytes text);

#endif
