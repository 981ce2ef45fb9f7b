/* The keys of a partition's rows, and the values that are not protobuf messages.  DESIGN.md explains them.  Pure; any thread.
 *
 * A key is one letter followed by fields.  Numbers are big-endian and have 8 bytes, except a part's number, which has 2.  `~`
 * inverts a number, so that the newest row comes first.  B is a bucket's id, K an access key's number, and time is Unix time in
 * ms. */
#ifndef DFS_GATEWAY_S3_STORE_ROWS_H
#define DFS_GATEWAY_S3_STORE_ROWS_H

#include "gateway/s3/base/gateway.h"
#include "gateway/s3/base/part_list.h"
#include "gateway/service/row_key.h"

enum row_type {
    /* In the first partition. */
    ROW_CATALOG = 'C',       /* (no fields)            Catalog */
    ROW_DECLARED = 'C',      /* name 0 name            Declared, by its key and its bucket.  The length tells it from the above */
    ROW_LAST_REMOVAL = 'C',  /* 0 0 name               RemovedEntry: the latest of that name, which outlasts the trash */
    ROW_ACCESS_KEY = 'K',    /* id                     AccessKey, without permits */
    ROW_KEY_NAME = 'N',      /* name                   the key's id, as text */
    ROW_KEY_NUMBER = 'L',    /* K                      the key's id, as text */
    ROW_PERMIT_STAMP = 'L',  /* K B                    a rights stamp.  The length tells it from the above */
    ROW_PERMIT = 'P',        /* K B                    the right, as a number */
    ROW_PERMIT_INDEX = 'Q',  /* B K                    the same */
    ROW_ENTRY = 'E',         /* name                   BucketEntry */
    ROW_ENTRY_ID = 'I',      /* B                      the bucket's name, as text */
    ROW_REMOVED_ENTRY = 'R', /* 0 name 0 ~time ~number RemovedEntry; the first 0 has 8 bytes, so the key has a trash row's form */
    ROW_TARGET = 'T',        /* name                   Target */
    /* In a bucket's partition. */
    ROW_BUCKET = 'b',         /* B                     Bucket */
    ROW_DELETED_BUCKET = 'd', /* B                     Bucket, as it was when it was deleted */
    ROW_USAGE = 'q',          /* B                     Usage; absent if all counters are 0 */
    ROW_RESTORED = 'l',       /* B                     Usage, with the restored rows.  The length tells it from ROW_LIFECYCLE */
    ROW_OBJECT = 'o',         /* B key                 Object: the newest version, unless that is a delete marker */
    ROW_VERSION = 'v',        /* B key 0 ~version      Object: any other version, or a delete marker */
    ROW_NULL_VERSION = 'n',   /* B key                 the null version's number, while that version is a ROW_VERSION */
    ROW_UPLOAD = 'u',         /* B key 0 body          Object, whose size is that of all its parts */
    ROW_PART = 'p',           /* B body number         Part, without chunks and born */
    ROW_CHUNKS = 'c',         /* B body number         Part, with only chunks and born; exists with the ROW_PART */
    ROW_PART_LIST = 'm',      /* B body                see struct part_list */
    ROW_REFERENCES = 'r',     /* B body                the number of object, version and trash rows with this body, if above 1 */
    ROW_TRASH = 't',          /* B key 0 ~time ~number Trash */
    ROW_QUEUE = 'f',          /* B target              Queue */
    ROW_EVENT = 'e',          /* B target 0 time number Event; the time is 0, or when a rejected event is sent again */
    /* In any partition. */
    ROW_GARBAGE = 'g',   /* time number  Garbage; the time is 0 if nothing can be undone, so that the entry is due at once */
    ROW_GRANT = 'i',     /* id           Grant; see gateway/service/grants.h */
    ROW_LIFECYCLE = 'l', /* (no fields)  LifecyclePass */
};

static_assert(S3_KEY_MAX <= ROW_TEXT_MAX, "a row's key has room for that of an object");

/* When a row went to the trash.  The number is from map_unique(), so it orders rows even if a clock was set back. */
struct trash_stamp {
    uint64_t time_ms, number;
};

/* B key 0: the prefix of a key's versions, uploads or trash rows. */
struct bytes row_of_key_prefix(struct row_key *k, enum row_type type, uint64_t bucket, struct bytes key);
struct bytes row_of_version(struct row_key *k, uint64_t bucket, struct bytes key, uint64_t version);
struct bytes row_of_upload(struct row_key *k, uint64_t bucket, struct bytes key, uint64_t upload);
/* For ROW_PART and ROW_CHUNKS. */
struct bytes row_of_part(struct row_key *k, enum row_type type, uint64_t bucket, uint64_t body, uint32_t number);
/* For ROW_TRASH, and with bucket 0 for ROW_REMOVED_ENTRY. */
struct bytes row_of_trash(struct row_key *k, enum row_type type, uint64_t bucket, struct bytes key, struct trash_stamp stamp);

/* `name` is a valid one of a bucket. */
struct bytes row_of_last_removal(struct row_key *k, const char *name);

/* The fields of a row that has an object's key.  Inverted numbers are inverted back. */
struct row_fields {
    uint64_t bucket;
    struct bytes key;         /* a view of the row's key */
    uint64_t number;          /* of ROW_VERSION and ROW_UPLOAD */
    struct trash_stamp stamp; /* of ROW_TRASH and ROW_REMOVED_ENTRY */
};
/* For those four, ROW_OBJECT and ROW_NULL_VERSION.  DFS_ECORRUPT. */
int row_parse(struct bytes row, struct row_fields *out);

#endif
