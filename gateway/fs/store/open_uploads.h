/* The open multipart uploads of a file system's buckets, as far as the store must know them: each is a content without an inode,
 * which counts toward the quotas, and which the sweep removes in the end.  gateway/fs/objects/ serves the calls. */
#ifndef DFS_GATEWAY_FS_STORE_OPEN_UPLOADS_H
#define DFS_GATEWAY_FS_STORE_OPEN_UPLOADS_H

#include "gateway/fs/store/txn.h"
#include "gateway/fs/store/upload_rows.h"

#define FS_UPLOAD_IDLE_DAYS  7u   /* after which an upload is aborted, if it has got no part */
#define FS_PART_SUMMARY_COST 128u /* the bytes of metadata of a part's summary, with its entry in the list */

struct fs_upload {
    struct fs_upload_name name;
    Fs__UploadRow *row;

    /* private: what the counters have of it */
    uint64_t counted_bytes, counted_cost;
};

/* The bytes of metadata that it counts as.  Pure. */
uint64_t fs_upload_cost(const struct fs_upload *u);
/* The name's key is borrowed.  ENOENT. */
int fs_upload_load(struct fs_txn *t, const struct fs_upload_name *name, struct fs_upload *out);
/* An upload with a new id and an empty content, which the caller must save.  The key is borrowed. */
int fs_upload_create(struct fs_txn *t, uint64_t subvolume, uint64_t bucket, struct bytes key, struct fs_upload *out);
/* Writes the row, and brings the counters in line with it.  The upload counts as active now. */
int fs_upload_save(struct fs_txn *t, struct fs_upload *u);
/* Deletes the row, and takes the upload from the counters.  The caller gives its content to an inode. */
int fs_upload_close(struct fs_txn *t, struct fs_upload *u);
/* The same, but the content is deleted too: as many of its rows as the budget allows, and the others by the sweep. */
int fs_upload_abort(struct fs_txn *t, struct fs_upload *u, uint32_t *budget);

/* The call of net/pb/fs.proto. */
int fs_serve_count_uploads(struct fs_txn *t);

/* Aborts the uploads of a subvolume.  FS_UNFINISHED. */
int fs_uploads_abort_all(struct fs_txn *t, uint64_t subvolume, uint32_t *budget);
/* The same for those of one bucket. */
int fs_uploads_abort_of_bucket(struct fs_txn *t, uint64_t subvolume, uint64_t bucket, uint32_t *budget);
/* A job of the sweep: aborts the uploads that are idle. */
int fs_uploads_sweep(struct fs_txn *t, struct sweep_step *step);

#endif
