/* A disk that this node has attached for its pods.  It has one `dfs nbd attach`, which outlives the driver, and a directory as in
 * mount_state.h, whose name is a hash of the volume's id.  That also has the disk's name, and a mark for each target.
 *
 * The functions block.  One thread at a time for a disk, except where noted. */
#ifndef DFS_CLI_CSI_BLOCK_NODE_DISK_H
#define DFS_CLI_CSI_BLOCK_NODE_DISK_H

#include "cli/csi/target.h"
#include "cli/nbd/attach/device.h"
#include "gateway/nbd/disk_names.h"

/* It must not move. */
struct node_disk {
    const struct tool_options *options;
    struct disk_name name;
    struct mount_state state;
    struct device device; /* as of the last call; without a path if there is none */
};

enum target_use { TARGET_UNUSED, TARGET_READS, TARGET_WRITES };

/* Sets all fields, and changes nothing.  Returns false if no disk can have that id.  Any thread. */
bool node_disk_find(struct node_disk *d, const struct tool_options *o, const char *volume_id);

/* A target is marked before anything is done for it, and until all that is undone.  The first returns 0 or an errno. */
int node_disk_set_use(const struct node_disk *d, const struct target *t, enum target_use use);
/* Any thread. */
enum target_use node_disk_use(const struct node_disk *d, const struct target *t);
bool node_disk_has_other_targets(const struct node_disk *d, const struct target *t);

/* Gets the device for a new target, with the text of a key file.  After GRPC_ABORTED, the relay may still be starting or stopping;
 * after any other error, it is as it was. */
enum grpc_status node_disk_attach(struct node_disk *d, const struct target *t, const char *key);
/* Stops the relay, and removes the directory.  It is no error if there is none.  GRPC_ABORTED. */
enum grpc_status node_disk_detach(struct node_disk *d, const struct target *t);

/* Restarts each relay that has ended and left its device, whose requests wait meanwhile.  Any thread. */
void node_disks_revive(const struct tool_options *o);

#endif
