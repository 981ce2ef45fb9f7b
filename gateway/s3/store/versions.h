/* The versions of a key: which row holds each, and how they move between the rows of objects, versions and the trash.  These
 * functions keep the counters exact, and write the events of creations and removals.  They work on the bucket that s3_txn_enter()
 * has selected, which must exist. */
#ifndef DFS_GATEWAY_S3_STORE_VERSIONS_H
#define DFS_GATEWAY_S3_STORE_VERSIONS_H

#include "gateway/s3/base/usage.h"
#include "gateway/s3/store/txn.h"

/* The most that version_delete(), version_restore() or upload_abort() writes.  Check map_room() before each. */
#define VERSION_STEP_BYTES (176u << 10)
/* Of an encoded Object. */
#define VERSION_ROW_MAX (32u << 10)

struct version {
    S3__Object *object; /* NULL if there is no such version */
    bool is_visible;    /* its row is ROW_OBJECT */
};

/* The version that `id` selects.  If id is NULL, it is the newest one, which may be a delete marker. */
int version_find(struct s3_txn *t, struct bytes key, const S3__VersionId *id, struct version *out);
/* The version with that number, even if it is the null version, or NULL. */
int version_find_number(struct s3_txn *t, struct bytes key, uint64_t number, S3__Object **out);
/* Writes a version whose tags, ACL or lock have changed. */
int version_rewrite(struct s3_txn *t, struct bytes key, struct version v);
/* Whether a retention period or legal hold forbids its deletion. */
bool version_is_locked(const struct s3_txn *t, const S3__Object *object, bool bypasses_governance);
/* The same for the retention period alone. */
bool version_is_retained(const struct s3_txn *t, const S3__Object *object, bool bypasses_governance);

/* ---- the bucket's rules ----
 * A version enters a bucket only through version_add(), version_insert() or version_restore().  All call version_check(), and give
 * the version the default retention unless it has one in force. */

enum version_origin {
    FROM_REQUEST,     /* a PUT, form, copy or DELETE */
    FROM_PARTS,       /* which have counted against the quota since they were uploaded */
    FROM_OLD_VERSION, /* an undo writes it again, or reverts an overwrite from the trash */
    FROM_TRASH,       /* it is not new, so the encryption settings do not apply */
    FROM_BACKUP,      /* the same */
};

/* S3_QUOTA_EXCEEDED if the bucket would grow, and then be above its quota.  The counters are loaded. */
int quota_check(const struct s3_txn *t, uint64_t added_bytes, uint64_t freed_bytes);
/* Rejects content without encryption if the bucket encrypts by default.  S3_INVALID_REQUEST; or S3_SERVICE_UNAVAILABLE for a
 * request, which is encrypted when it is repeated.  S3_ACCESS_DENIED for content with SSE-C if the bucket blocks that. */
int encryption_check(struct s3_txn *t, const S3__Object *object, enum version_origin origin);
/* Whether the bucket takes `object` in place of the null version `replaced`, which may be NULL.  Writes nothing.  The errors of the
 * two checks above; S3_ACCESS_DENIED if `replaced` is locked. */
int version_check(struct s3_txn *t, const S3__Object *object, enum version_origin origin, const S3__Object *replaced);
/* The end of the default retention that `object` gets if it enters the bucket now, in Unix time.  0: it gets none. */
uint64_t default_retention_ms(const struct s3_txn *t, const S3__Object *object);

/* ---- operations ---- */

/* Makes `object` the newest version, as the bucket's versioning demands, and sets its version number, is_null and time.  A null
 * version that it replaces goes to the trash.  A positive result is that of version_check(), and has written no row. */
int version_add(struct s3_txn *t, struct bytes key, S3__Object *object, enum version_origin origin);
/* The same for a version from a backup, which keeps those three.  It is the only one of its key, or else older than the newest, and
 * neither its number nor its id is in use. */
int version_insert(struct s3_txn *t, struct bytes key, S3__Object *object, bool is_only);
/* An ordinary DELETE, which sets out->object to the new delete marker or the removed version, if there is one.  A positive result,
 * such as S3_ACCESS_DENIED for a locked version, has written nothing.  `owner` is that of a new delete marker. */
int version_delete(struct s3_txn *t, const S3__Deletion *deletion, const char *owner, S3__Item *out);
/* For a transaction that has met DFS_EAGAIN: asks for the blocks that a later deletion needs, so that they are fetched together. */
void version_prefetch(struct s3_txn *t, const S3__Deletion *deletion);
/* Deletes `marker`, the key's newest version.  The version that becomes current loses a blocked ACL and gets the default
 * retention. */
int version_uncover(struct s3_txn *t, struct bytes key, S3__Object *marker);
/* Moves a trash row back, with its version number and time, and removes its entry from the garbage queue.  If it is a null version,
 * the key's present null version goes to the trash.  A positive result has written nothing: S3_NO_SUCH_VERSION if there is no
 * such trash row, or that of version_check(). */
int version_restore(struct s3_txn *t, struct bytes key, struct trash_stamp stamp);

#endif
