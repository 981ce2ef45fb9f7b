/* The files in which processes without a directory of their own, such as mounts, keep the addresses that they have learned.  They
 * are in $XDG_STATE_HOME/dfs/addresses, or else in ADDRESS_DIR_OF_ROOT for root and in ~/.local/state/dfs/addresses for other
 * users. Processes that were given the same addresses share a file.  Any thread. */
#ifndef DFS_NET_CLIENT_ADDRESS_FILE_H
#define DFS_NET_CLIENT_ADDRESS_FILE_H

#include <limits.h>

#include "needle/bytes.h"

#define ADDRESS_DIR_OF_ROOT "/var/lib/dfs-addresses"

/* Writes the path of `name` in this user's state directory.  Returns false if there is none. */
bool address_file_in_state_home(const char *name, char out[PATH_MAX]);
/* Creates the directories above the file.  Blocks.  An error of net/sys/disk.h. */
int address_file_create_parents(const char *path);
/* Writes the path of the file for the addresses `given`.  Its name begins with `prefix`. */
void address_file_path(const char *prefix, const char *given, char out[PATH_MAX]);
/* Creates the file's directory, and replaces the file atomically.  Empty contents remove it.  Blocks.  DFS_EBUSY: another process
 * is writing there; or an error of net/sys/disk.h. */
int address_file_replace(const char *path, struct bytes contents);

#endif
