/* Reads the file systems that their gateway provisions at its start.  docs/man/dfs-fs.8 has the format.  Main thread. */
#ifndef DFS_CONF_PROVISION_FS_DECLARATIONS_H
#define DFS_CONF_PROVISION_FS_DECLARATIONS_H

#include "gateway/fs/fs_server_options.h"

#define FS_PROVISION_TEXT "DFS_FS_PROVISION_TEXT"

/* Fills o->declared from o->provision_file and that variable.  Returns 0, or -1 after a line for each mistake.
 * fs_declarations_release() follows either. */
int fs_declarations_read(struct fs_server_options *o);
/* Leaves the declarations empty. */
void fs_declarations_release(struct fs_declarations *d);

#endif
