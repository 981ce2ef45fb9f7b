/* The output of `dfs undo -json`: one line for each thing that was restored, or would be.  Main thread. */
#ifndef DFS_CLI_UNDO_UNDO_JSON_H
#define DFS_CLI_UNDO_UNDO_JSON_H

#include "cli/admin/tool.h"
#include "needle/bytes.h"

struct undone {
    const char *kind;      /* "blob", "volume", "bucket", "object", "fileSystem", "subvolume", "file" or "disk" */
    const char *container; /* the name of its bucket or file system; NULL if it has none */
    struct bytes name;     /* its id, key, path or name */
    const char *version;   /* of an object in a versioned bucket; else NULL */
    uint64_t lost_s;       /* the Unix time at which it was deleted or replaced; 0 if that is unknown */

    /* Who has done that, as far as it is known.  The texts may be NULL or empty. */
    const char *access_key; /* its name; "-" for an anonymous request */
    const char *host;
    uint64_t user, key; /* 1 + the uid, and the id of a file system's key; or 0 */
    bool by_undo, by_lifecycle;
};

/* Prints the line if the options ask for JSON.  Returns whether they do, so that the caller prints no sentence. */
bool undo_json_print(const struct tool_options *o, const struct undone *item);

#endif
