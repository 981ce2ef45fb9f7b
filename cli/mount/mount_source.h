/* What is mounted: finds a file system or a snapshot by its name, and opens the way to its rows.  The functions block.  Main
 * thread. */
#ifndef DFS_CLI_MOUNT_MOUNT_SOURCE_H
#define DFS_CLI_MOUNT_MOUNT_SOURCE_H

#include "gateway/fs/mount/mount.h"
#include "gateway/tools/fs/fs_admin.h"

struct mount_source {
    /* The parts of [HOSTS:/]NAME[@SNAP][/DIR].  They are views of that text, or empty. */
    struct bytes masters, directory;
    char name[FS_SYSTEM_NAME_MAX + 1];
    char snapshot[JOURNAL_NAME_MAX];

    struct partition_key key;         /* the caller may set it; otherwise its id is 0 */
    struct fs_admin fs;               /* the caller opens and closes it */
    struct known_gateways *gateways;  /* with a key */
    struct master_follower *follower; /* without one */
    struct partitions *partitions;
    struct map_cache *cache;
    struct map *map; /* of a snapshot */
    struct snapshot_use *use;
};

/* Fills the first fields of zeroed memory.  Returns false if the text has not that form. */
bool mount_source_parse(struct mount_source *s, const char *text);
/* Makes the mount follow the gateways of its key, or else these masters, beginning with what earlier mounts have learned.  Call it
 * before `fs` is opened.  Returns 0 or a code; mount_source_close() follows either. */
int mount_source_follow(struct mount_source *s, const char *masters);
/* Sets the fields of `o` that name the file system, and `rejects_changes` for a read-only key.  It tries for at least `patience_ms`
 * if the masters or the gateways are not running.  Returns 0, or a code with one line in fs.client.admin.error. */
int mount_source_open(struct mount_source *s, uint32_t patience_ms, struct mount_options *o);
/* Frees the mount, which may be NULL, and what the last two have opened. */
void mount_source_close(struct mount_source *s, struct mount *m);

#endif
