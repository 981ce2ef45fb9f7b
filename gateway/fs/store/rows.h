/* The keys of the rows of a file system, and their decoding.  DESIGN.md explains them.  Pure; any thread.
 *
 * A key is one letter followed by fields.  Numbers are big-endian and have 8 bytes.  Inodes are named by their ids, and a value
 * with a capitalized name is a message of net/pb/fs.proto. */
#ifndef DFS_GATEWAY_FS_STORE_ROWS_H
#define DFS_GATEWAY_FS_STORE_ROWS_H

#include "gateway/fs/base/call.h"
#include "gateway/fs/base/format.h"
#include "gateway/service/arena.h"
#include "gateway/service/row_key.h"
#include "needle/fid.h"

enum fs_row_type {
    /* In partition 0. */
    FS_ROW_ENTRY = 'E', /* partition  Entry */
    /* In the others, beside the GRANT_ROW. */
    FS_ROW_SYSTEM = 's',     /* (no fields)         FileSystem */
    FS_ROW_COUNTERS = 'u',   /* (no fields)         Counters; may be absent if all are 0 */
    FS_ROW_INODE = 'n',      /* inode               InodeRow */
    FS_ROW_NAME = 'e',       /* directory name      the inode (8), and its S_IFMT bits shifted right by 12 (1); after an undo also
                                                    the time and number of the Garbage */
    FS_ROW_XATTR = 'a',      /* inode name          the value */
    FS_ROW_EXTENT = 'x',     /* content end         ExtentRow */
    FS_ROW_NEEDLE = 'd',     /* content volume key  NeedleRow */
    FS_ROW_QUEUE = 'q',      /* content             DeferredContent */
    FS_ROW_DEFERRED = 'p',   /* content end         the length (8) of that extent, which is deferred */
    FS_ROW_CLIENT = 'c',     /* client              Client */
    FS_ROW_KEY = 'y',        /* id                  Key */
    FS_ROW_LOCKS = 'l',      /* inode client        LockRow */
    FS_ROW_LOCK_INDEX = 'k', /* client inode        nothing */
    FS_ROW_GARBAGE = 'g',    /* time number         Garbage; the time is 0 unless it is trash */
    /* From format 2 on.  The last three are indexes, and have no value. */
    FS_ROW_SUBVOLUME = 'v',          /* subvolume           Subvolume */
    FS_ROW_SUBVOLUME_COUNTERS = 'w', /* subvolume           Counters */
    FS_ROW_SUBVOLUME_NAME = 't',     /* name NUL subvolume */
    FS_ROW_SUBVOLUME_KEY = 'z',      /* subvolume key */
    FS_ROW_REMOVAL = 'r',            /* time subvolume      the time is 0 once it is SWEEPING */
    /* Only with has_buckets; see upload_rows.h. */
    FS_ROW_UPLOAD = 'o', /* subvolume bucket key NUL content  UploadRow */
    FS_ROW_PART = 'm',   /* content kind number               by enum fs_part_row */
};

#define FS_PAIR_KEY_BYTES   (ROW_HEAD_BYTES + 8u)
#define FS_NAME_VALUE_BYTES 9u
#define FS_RESTORED_BYTES   16u        /* which follow those after an undo */
#define FS_DEPTH_MAX        4096u      /* of the directories that one transaction walks up */
#define FS_LOCKS_MAX        4096u      /* ranges on one inode */
#define FS_XATTR_VALUES_MAX (1u << 20) /* bytes of all values of one inode */

static inline struct fid fs_needle_fid(const Fs__Needle *needle)
{
    return (struct fid){.volume_id = needle->volume, .cookie = needle->cookie, .key = needle->key};
}

static inline bool fs_name_ends_with(struct bytes name, const char *suffix)
{
    size_t n = strlen(suffix);

    return name.n > n && memcmp(name.p + name.n - n, suffix, n) == 0;
}

/* 0 for NULL. */
static inline size_t fs_directory_key_bytes(const Fs__DirectoryKey *key)
{
    return key != NULL ? key->info.len + key->headers.len + key->tags.len : 0;
}

/* Whether the counters have FS_FULL_PERCENT of one of the subvolume's quotas. */
bool fs_subvolume_is_nearly_full(const Fs__Subvolume *s, const Fs__Counters *c);
/* 0 for the name of a directory entry, and otherwise EINVAL or ENAMETOOLONG. */
int fs_check_name(struct bytes name);
/* Whether a mode has a type that an inode can have, and no unknown bit. */
bool fs_is_valid_mode(uint32_t mode);

/* The key of an FS_ROW_NEEDLE. */
struct bytes fs_needle_key(struct row_key *k, uint64_t content, const struct fid *fid);
/* The key of an FS_ROW_SUBVOLUME_NAME.  The name has at most FS_SUBVOLUME_NAME_MAX bytes. */
struct bytes fs_subvolume_name_key(struct row_key *k, const char *name, uint64_t id);
/* The key of the FS_ROW_REMOVAL of a subvolume that is not ACTIVE. */
struct bytes fs_removal_key(struct row_key *k, const Fs__Subvolume *s);
/* The value of an FS_ROW_NAME, as a view of `out`. */
struct bytes fs_name_value(char out[FS_NAME_VALUE_BYTES], uint64_t id, uint32_t mode);

/* The functions below validate a row on its own.  What they return is in the arena, or a view of the key.  DFS_ECORRUPT,
 * DFS_ENOMEM. */

/* The entry is set. */
int fs_system_decode(struct arena *a, struct bytes value, Fs__FileSystem **out);
/* The inode is set. */
int fs_inode_decode(struct arena *a, struct bytes value, Fs__InodeRow **out);
/* Its id is that in the key, and its name and state are valid. */
int fs_subvolume_decode(struct arena *a, struct bytes key, struct bytes value, Fs__Subvolume **out);

struct fs_name {
    uint64_t directory, id;
    struct bytes name;
    uint32_t type;                         /* the S_IFMT bits */
    uint64_t restored_ms, restored_number; /* of the entry of the trash from which an undo has restored the name, or 0 */
};
/* The name is valid. */
int fs_name_decode(struct bytes key, struct bytes value, struct fs_name *out);

struct fs_extent {
    uint64_t content, start, end;
    Fs__ExtentRow *row;
};
/* Whether fs_extent_decode() would accept the row of an extent with that end. */
bool fs_is_valid_extent(const Fs__ExtentRow *r, uint64_t end);
/* The extent is not empty, and lies within its needle or has its data. */
int fs_extent_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_extent *out);

struct fs_deferred_extent {
    uint64_t content, end, length;
};
/* For an FS_ROW_DEFERRED.  The length is from 1 to FS_INLINE_BYTES. */
int fs_deferred_extent_decode(struct bytes key, struct bytes value, struct fs_deferred_extent *out);

struct fs_needle {
    uint64_t content;
    struct fid fid;
    Fs__NeedleRow *row;
};
/* Its live bytes are from 1 to its size. */
int fs_needle_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_needle *out);

struct fs_locks {
    uint64_t inode, client;
    Fs__LockRow *row;
};
/* The ranges are not validated. */
int fs_locks_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_locks *out);

/* The key and the subvolume may be 0. */
struct fs_client_rights {
    uint64_t key, subvolume;
    bool is_exclusive; /* it has an Exclusion, with the next two */
    uint64_t directory, owner;
};
/* Reads them from an FS_ROW_CLIENT.  It keeps no memory, so a transaction can do that for all clients. */
int fs_client_decode_rights(struct bytes value, struct fs_client_rights *out);

struct fs_garbage {
    uint64_t time_ms, number; /* Unix time, and a result of map_unique() */
    Fs__Garbage *row;         /* CONTENT has `truncated`, with its inode */
};
/* Its time and its fields suit its kind. */
int fs_garbage_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_garbage *out);

#endif
