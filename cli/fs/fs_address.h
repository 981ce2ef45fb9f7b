/* The arguments of the form fs://NAME[/PATH] that `dfs undo`, `dfs purge` and `dfs restore` take.  Pure; any thread. */
#ifndef DFS_CLI_FS_FS_ADDRESS_H
#define DFS_CLI_FS_FS_ADDRESS_H

#include "gateway/fs/base/call.h"
#include "gateway/fs/base/format.h"

#define FS_SCHEME "fs://"

struct fs_address {
    char name[FS_SYSTEM_NAME_MAX + 1];
    char path[FS_TARGET_MAX + 1]; /* with single slashes between its names, and none around them */
};

struct fs_snapshot_address {
    char text[512]; /* longer than any valid one */
};

/* Returns NULL, or a constant text that says why the argument is invalid. */
const char *fs_address_parse(const char *url, struct fs_address *out);
/* The same for the [fs://]NAME[/DIR] of `dfs fs`, whose path is empty or the name of a subvolume. */
const char *fs_address_parse_subvolume(const char *text, struct fs_address *out);
/* The text after fs://, or else all of it. */
const char *fs_address_skip_scheme(const char *text);
/* Turns NAME/DIR@SNAP and NAME@SNAP/DIR into the form that has the separators '@' and '/' in the given order, without fs://.  Any
 * other text is kept. */
struct fs_snapshot_address fs_address_reorder(const char *text, char first, char second);

#endif
