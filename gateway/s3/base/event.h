/* The names of events, which buckets may use a target, and the JSON that a webhook gets.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_EVENT_H
#define DFS_GATEWAY_S3_BASE_EVENT_H

#include "net/pb/s3.pb-c.h"
#include "net/text/jsonw.h"

#define S3_NOTIFICATION_RULES_MAX 8u
#define S3_RULE_ID_MAX            255u
#define S3_TARGETS_MAX            256u
#define S3_TARGET_NAME_MAX        64u /* the rule for a key's name applies */
#define S3_TARGET_TOKEN_MAX       4096u
#define S3_TARGET_CA_MAX          (64u << 10)
#define S3_TARGET_ARN_PREFIX      "arn:aws:sqs:::"

/* A bit for each S3__EventType that a name such as "s3:ObjectCreated:*" selects.  0: this server has no such event. */
uint32_t s3_event_types_named(const char *name);
/* The target that an ARN names, as a view of it: "arn:aws:sqs:REGION:ACCOUNT:NAME", or MinIO's "arn:minio:sqs:REGION:NAME:webhook".
 * Empty if the text is neither. */
struct bytes s3_target_of_arn(const char *arn);
/* NULL if the target can be stored.  Otherwise what is wrong, as a static text. */
const char *s3_target_fault(const S3__Target *target);
bool s3_target_admits(const S3__Target *target, const char *bucket);

/* Writes the document for one event of a queue, as AWS does.  `number` is that of its row. */
void s3_event_write(struct jsonw *w, const S3__Event *event, uint64_t number, const S3__Queue *queue, const char *region);

#endif
