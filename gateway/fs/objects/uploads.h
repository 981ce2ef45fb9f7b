/* Creates, fills, shows and aborts a multipart upload.  `bucket` is the id that the call has.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_UPLOADS_H
#define DFS_GATEWAY_FS_OBJECTS_UPLOADS_H

#include "gateway/fs/objects/keys.h"
#include "gateway/fs/store/open_uploads.h"

struct object_upload {
    struct fs_upload stored;
    S3__Object *object; /* what it will become, as the row has it */
};

/* The key is borrowed.  ENOENT: there is no such upload, which does not reject the call yet. */
int object_load_upload(struct object_txn *o, uint64_t bucket, const char *key, uint64_t id, struct object_upload *out);
/* Writes its row, with the object. */
int object_save_upload(struct object_txn *o, struct object_upload *u);

/* The calls of net/pb/s3.proto. */
int object_serve_create_upload(struct object_txn *o, uint64_t bucket, const S3__CreateUpload *create);
int object_serve_get_upload(struct object_txn *o, uint64_t bucket, const S3__Upload *get);
int object_serve_put_part(struct object_txn *o, uint64_t bucket, const S3__PutPart *put);
int object_serve_abort_upload(struct object_txn *o, uint64_t bucket, const S3__Upload *upload);

#endif
