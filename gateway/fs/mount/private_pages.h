/* Gives each mount its own table of LMDB's readers.  That table is in a mapped lock file, where the readers of two hosts would take
 * the same slot and overwrite each other.  Only a writer needs the table, and it has the database to itself (claims.h).  So while
 * a mount uses a database, it reads back the pages of the lock file that it has written, and it commits them only once it has
 * claimed the database.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_PRIVATE_PAGES_H
#define DFS_GATEWAY_FS_MOUNT_PRIVATE_PAGES_H

#include "gateway/fs/mount/state.h"

/* Call it when the mount has got the marker of a database on this lock file. */
void private_pages_begin(struct mount *m, struct open_file *f);
/* Call it when the mount has no lock on the file any more.  The next open or lock gets the committed pages. */
void private_pages_end(struct open_file *f);
/* Call it when another mount has changed the content of that inode.  If it is a database, its writer has made no claim, as on a
 * mount of release 0.6.0, and only the shared lock file tells of its commits. */
void private_pages_note_change(struct mount *m, uint64_t id);
/* Notes the write of a mapping.  Returns true if that completes it, and false if it must also be committed. */
bool private_pages_write(struct open_file *f, uint64_t offset, struct bytes data);
/* Call these for any other write that is buffered, and after a truncation, which the pages would hide.  The second takes NULL. */
void private_pages_note_write(struct open_file *f, uint64_t offset, struct bytes data);
void private_pages_note_size(struct open_file *f, uint64_t size);

#endif
