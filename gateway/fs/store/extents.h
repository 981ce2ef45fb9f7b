/* The content of a regular file: its extents, which never overlap, and the needles that they name.  The functions that change it
 * keep the inode's counters of bytes and extents, and retire each needle that has no live byte left.  The caller has the inode
 * saved. */
#ifndef DFS_GATEWAY_FS_STORE_EXTENTS_H
#define DFS_GATEWAY_FS_STORE_EXTENTS_H

#include "gateway/fs/store/txn.h"

#define FS_REMOVED_EXTENTS_MAX  512u  /* by one Resize or Punch */
#define FS_REPLACED_EXTENTS_MAX 4096u /* that one Commit or Move visits */

/* One transaction's changes of a file. */
struct fs_content {
    struct fs_txn *txn;
    struct fs_node *node;
    uint32_t visited;  /* extents */
    bool defers;       /* new extents with data join the queue of deferred writes */
    bool is_truncated; /* `node` stands for an entry of the trash, and names no subvolume */
};

/* Stores the row of a needle of which extents are about to name, or have just named, so many bytes. */
int fs_content_add_needle(struct fs_content *c, const Fs__Needle *needle, uint32_t live_bytes);
/* Takes so many live bytes from a needle, and retires it if it has no others. */
int fs_content_release_needle(struct fs_content *c, struct fid fid, uint32_t bytes);
/* Puts a valid extent at `offset`, in place of what is there, and raises the size to its end.  `needle` is NULL if it has data.
 * E2BIG. */
int fs_content_write(struct fs_content *c, uint64_t offset, const Fs__Extent *extent, const Fs__Needle *needle);
/* Puts the parts of a valid extent in place of those that exist and are not newer than `version`, and adds their length to *bytes.
 * It stops where the transaction is full. */
int fs_content_move(struct fs_content *c, const Fs__Extent *extent, const Fs__Needle *needle, uint64_t version, uint32_t *bytes);
/* Makes a hole from *reached to `end`.  *reached is `start`, unless the range has too many extents. */
int fs_content_punch(struct fs_content *c, uint64_t start, uint64_t end, uint64_t *reached);
/* The Layout of net/pb/fs.proto.  The offset is below FS_FILE_BYTES_MAX, and the limit is from 1 to FS_LAYOUT_EXTENTS_MAX. */
int fs_content_layout(struct fs_txn *t, const struct fs_node *n, uint64_t offset, uint32_t limit, Fs__Layout **out);

/* Copies the size, the mtime and the fields about the content. */
void fs_content_copy(Fs__InodeRow *to, const Fs__InodeRow *from);

#endif
