/* The keys of the rows of multipart uploads, and their decoding.  gateway/fs/objects/DESIGN.md explains them.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_STORE_UPLOAD_ROWS_H
#define DFS_GATEWAY_FS_STORE_UPLOAD_ROWS_H

#include "gateway/fs/store/rows.h"

#define FS_UPLOAD_KEY_MAX ROW_TEXT_MAX /* of an object's key */

/* The kinds of an FS_ROW_PART.  All of them die with their content. */
enum fs_part_row {
    FS_PART_LIST,    /* with the number 0: as in gateway/s3/base/part_list.h, from the beginning of the completion on */
    FS_PART_SUMMARY, /* a Part of net/pb/s3.proto, without chunks */
    FS_PART_EXTENTS, /* PartExtents, until the completion has reached the part */
};

/* What identifies an upload. */
struct fs_upload_name {
    uint64_t subvolume, bucket;
    struct bytes key; /* without a NUL, and of at most FS_UPLOAD_KEY_MAX bytes */
    uint64_t id;
};

/* What the keys of the FS_ROW_UPLOADs of a bucket begin with, if their objects' keys begin with `prefix`. */
struct bytes fs_upload_prefix(struct row_key *k, uint64_t subvolume, uint64_t bucket, struct bytes prefix);
/* The key of an FS_ROW_UPLOAD. */
struct bytes fs_upload_key(struct row_key *k, const struct fs_upload_name *name);
/* The key of an FS_ROW_PART. */
struct bytes fs_part_key(struct row_key *k, uint64_t content, enum fs_part_row kind, uint32_t number);

/* The functions below validate a row on its own.  What they return is in the arena, or a view of the key.  DFS_ECORRUPT,
 * DFS_ENOMEM. */

/* The key of its object is not empty, and its id is not 0. */
int fs_upload_key_decode(struct bytes key, struct fs_upload_name *out);
/* It has its content, with that id and with its inode. */
int fs_upload_row_decode(struct arena *a, uint64_t id, struct bytes value, Fs__UploadRow **out);

struct fs_part_name {
    uint64_t content;
    enum fs_part_row kind;
    uint32_t number;
};
/* Its number suits its kind. */
int fs_part_key_decode(struct bytes key, struct fs_part_name *out);
/* Each extent is valid, is not deferred, and has all of its needle if it has one. */
int fs_part_extents_decode(struct arena *a, struct bytes value, Fs__PartExtents **out);

#endif
