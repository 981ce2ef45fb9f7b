/* The file with a key of one file system.  It has lines of the form `name = value`: id, partition, secret and gateways.  Empty
 * lines and lines that begin with # are ignored.  The file of a key for disks has `disks`, which only informs its reader, in the
 * place of `partition`; its index is 0, and its gateways are NBD ports. */
#ifndef DFS_CLI_FS_FS_KEY_FILE_H
#define DFS_CLI_FS_FS_KEY_FILE_H

#include <inttypes.h>

#include "conf/key_file.h"
#include "gateway/map/partitions/partitions.h"
#include "net/cluster/disk_keys.h"

#define FS_KEY_ID_FORMAT   "%016" PRIx64
#define FS_KEY_FILE_STDOUT "-" /* as a path to write to */

/* Both are pure, and return false if the text is invalid. */
bool fs_key_file_parse(struct bytes text, struct partition_key *out);
bool disk_key_file_parse(struct bytes text, struct partition_key *out);

/* Both block, and return 0, or DFS_EINVAL with a message that quotes nothing from the file.  The first rejects a file that other
 * users can read.  The second replaces no file; `name` is that of the file system. */
int fs_key_file_read(const char *path, struct partition_key *out, char why[KEY_FILE_WHY_MAX]);
int fs_key_file_write(const char *path, const char *name, const struct partition_key *key, char why[KEY_FILE_WHY_MAX]);
/* The same, but it replaces the file atomically. */
int fs_key_file_replace(const char *path, const char *name, const struct partition_key *key, char why[KEY_FILE_WHY_MAX]);
/* The first two again, for a key for disks.  gateways: a comma list of HOST:PORT. */
int disk_key_file_read(const char *path, struct partition_key *out, char why[KEY_FILE_WHY_MAX]);
int disk_key_file_write(const char *path, const struct disk_key *key, const char *gateways, char why[KEY_FILE_WHY_MAX]);

#endif
