/* Tells the operator which access a restore or an undo has withheld, and how to give it.  Each prints warnings of that tool. */
#ifndef DFS_CLI_S3_WITHHELD_H
#define DFS_CLI_S3_WITHHELD_H

#include "net/pb/s3.pb-c.h"

/* `right` is the one that the key had. */
void withheld_right_warn(const char *tool, const char *key, const char *bucket, S3__Right right);
/* `saved` is the key before the change. */
void withheld_key_policy_warn(const char *tool, const S3__AccessKey *saved);
/* `saved` is the bucket before bucket_narrow(), and `changes` its result. */
void withheld_settings_warn(const char *tool, const S3__Bucket *saved, int changes);

#endif
