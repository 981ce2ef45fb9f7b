/* Yields the files that a download or delete names: first those of -list, then the words of the command line, where "-" stands
 * for a list on standard input.  It prints a line for each word or item that names no file.  Main thread. */
#ifndef DFS_CLI_FILES_FILE_SOURCE_H
#define DFS_CLI_FILES_FILE_SOURCE_H

#include "cli/files/id_list.h"

struct named_file {
    struct fid fid;
    const char *word;       /* as the command line spells it; NULL if it comes from a list */
    char text[FID_TEXT_MAX];
    json_t *object;         /* its object in a list, or NULL; the caller releases it */
};

/* The caller zeroes it, and sets the fields up to is_strict. */
struct file_source {
    const char *tool;
    const char *list_path; /* "" = none */
    int argc;
    char **argv;
    /* A malformed list ends the whole source.  If the list is a regular file, it is checked before it yields its first id. */
    bool is_strict;

    int status;          /* 1 after any error message */
    uint64_t list_items; /* of the current list if it was checked; otherwise 0 */

    /* private */
    const char *path; /* of the current list; NULL for standard input */
    bool is_reading;
    struct id_list list;
};

/* Stores the next files in `out`, and returns their number: at most `cap`, and 0 at the end.  It waits only for the first one. */
size_t file_source_take(struct file_source *s, struct named_file *out, size_t cap);
/* Closes the list of a source that was not read to its end. */
void file_source_release(struct file_source *s);

/* The id for messages and output. */
static inline const char *named_file_text(const struct named_file *f)
{
    return f->word != NULL ? f->word : f->text;
}

#endif
