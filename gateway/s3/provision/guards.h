/* Tells where a declaration would take protection away from the data of a bucket.  A declaration is applied again at every start,
 * also an outdated one, and nobody is asked, so it may do less than a client with the same rights.  `dfs s3 import`
 * follows the same rules.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_PROVISION_GUARDS_H
#define DFS_GATEWAY_S3_PROVISION_GUARDS_H

#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

/* Whether two messages of one type have the same content.  False if the memory runs out. */
bool s3_is_same_message(struct arena *arena, const ProtobufCMessage *a, const ProtobufCMessage *b);
/* Whether the wanted setting is not in effect.  It is the tags, the encryption, or one that can be declared, except the
 * collections.  A lock that names no retention accepts any. */
bool s3_setting_differs(struct arena *arena, const S3__Bucket *stored, const S3__Bucket *wanted, S3__Setting setting);
/* Why the setting must not change, as a static text; or NULL. */
const char *s3_objection_to_lock(const S3__Bucket *stored, const S3__Bucket *wanted);
const char *s3_objection_to_policy(const S3__Bucket *stored, const S3__Bucket *wanted);

#endif
