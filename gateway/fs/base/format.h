/* The limits of a file system, the ids of its inodes, and the format of its needles.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_FORMAT_H
#define DFS_GATEWAY_FS_BASE_FORMAT_H

#include <stdint.h>

#define FS_NAME_MAX        255u /* of a directory entry or an xattr */
#define FS_TARGET_MAX      4095u
#define FS_FILE_BYTES_MAX  (UINT64_C(1) << 44)
#define FS_LINKS_MAX       65000u
#define FS_XATTR_BYTES_MAX 65536u /* of a value, and of the list of an inode's names */

/* The first two limit a subvolume, and the others a file system. */
#define FS_CLIENTS_MAX        1000u
#define FS_KEYS_MAX           1000u
#define FS_SYSTEM_CLIENTS_MAX 16384u
#define FS_SYSTEM_KEYS_MAX    16384u

#define FS_CAPABILITY_XATTR "security.capability"

/* The limits of one call or result. */
#define FS_LIST_MAX           1024u
#define FS_LAYOUT_EXTENTS_MAX 2048u
#define FS_LAYOUT_DATA_MAX    (256u << 10)
#define FS_COMMIT_EXTENTS_MAX 1024u /* a Move has up to FS_LAYOUT_EXTENTS_MAX */
#define FS_COMMIT_NEEDLES_MAX 16u
#define FS_COMMIT_DATA_MAX    (128u << 10)
#define FS_POLL_INODES_MAX    65536u
#define FS_POLL_UNNAMED_MAX   128u
#define FS_UNNAMED_EXPIRY_MS  60000u
#define FS_DRAINS_MAX         64u
#define FS_CLOSING_OWNERS_MAX 16u

/* An extent that ends within so many bytes is stored in its row.  So is a short append that was expected to. */
#define FS_INLINE_BYTES 8192u

/* A deferred write is stored in rows of up to that size at any offset, until the drain moves it to a needle. */
#define FS_DEFERRABLE_BYTES   (64u << 10)  /* of one batch */
#define FS_DRAIN_DUE_BYTES    (256u << 10) /* of a file system: the drain begins without its usual delay */
#define FS_DEFERRED_BYTES_MAX (64u << 20)  /* of a file system */

/* The id of an inode is its number, followed by a tag of 24 bits that differs each time the number is used.  A mount that outlives
 * a restore therefore gets ESTALE and not another file, although it keeps nothing for the inodes that the kernel knows. */
#define FS_TAG_BITS 24u
#define FS_ROOT_ID  (UINT64_C(1) << FS_TAG_BITS)

static inline uint64_t fs_inode_number(uint64_t id)
{
    return id >> FS_TAG_BITS;
}

enum fs_attribute { FS_SET_MODE = 1, FS_SET_UID = 2, FS_SET_GID = 4, FS_SET_ATIME = 8, FS_SET_MTIME = 16, FS_SET_ALL = 31 };

/* A needle has up to FS_NEEDLE_BYTES of one file, in blocks.  Each block, also a short last one, is followed by a big-endian
 * CRC-32C of the needle's key (8 bytes), the block's index (4 bytes) and its bytes. */
#define FS_NEEDLE_BYTES       (4u << 20)
#define FS_BLOCK_BYTES        4096u
#define FS_STORED_BLOCK_BYTES (FS_BLOCK_BYTES + 4u)
#define FS_NEEDLE_DATE_S      0x465343u /* the modification time of every needle, which tells it from a user's blob */

/* The stored size of so many bytes that begin with a block. */
static inline uint32_t fs_stored_bytes(uint32_t bytes)
{
    return bytes + (bytes + FS_BLOCK_BYTES - 1) / FS_BLOCK_BYTES * (FS_STORED_BLOCK_BYTES - FS_BLOCK_BYTES);
}

/* Both copy `n` bytes, to or from the byte `offset` of the content of `stored`, and leave the checksums alone.  `to` may
 * be `stored` itself. */
void fs_blocks_write(char *stored, uint32_t offset, const char *from, uint32_t n);
void fs_blocks_read(const char *stored, uint32_t offset, char *to, uint32_t n);
/* Writes the checksums of a whole needle with `bytes` of content. */
void fs_blocks_seal(char *stored, uint32_t bytes, uint64_t key);
/* Whether the checksums of `bytes` of content are right.  `stored` begins with the block `first` of its needle. */
bool fs_blocks_are_intact(const char *stored, uint32_t bytes, uint64_t key, uint32_t first);

#endif
