/* What is mounted: finds a file system or a snapshot by its name, and opens the way to its rows.  The functions block.  Main
 * thread. */
#ifndef DFS_CLI_FS_MOUNT_SOURCE_H
#define DFS_CLI_FS_MOUNT_SOURCE_H

#include "cli/fs/fs_admin.h"
#include "gateway/fs/mount/mount.h"

struct mount_source {
    /* The parts of [HOSTS:/]NAME[@SNAP][/DIR].  They are views of that text, or empty. */
    struct bytes masters, directory;
    char name[FS_SYSTEM_NAME_MAX + 1];
    char snapshot[JOURNAL_NAME_MAX];

    struct partition_key key; /* the caller may set it; otherwise its id is 0 */
    struct fs_admin fs;       /* the caller opens and closes it */
    struct partitions *partitions;
    struct map_cache *cache;
    struct map *map; /* of a snapshot */
};

/* Fills the first fields of zeroed memory.  Returns false if the text has not that form. */
bool mount_source_parse(struct mount_source *s, const char *text);
/* Sets the fields of `o` that name the file system, and `rejects_changes` for a read-only key.  It tries for at least `patience_ms`
 * if the masters or the gateways are not running.  Returns 0, or a code with one line in fs.client.admin.error. */
int mount_source_open(struct mount_source *s, uint32_t patience_ms, struct mount_options *o);
/* Frees the mount, which may be NULL, and what mount_source_open() has opened. */
void mount_source_close(struct mount_source *s, struct mount *m);

#endif
