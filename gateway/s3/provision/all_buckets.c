/* Takes the actions from the table of operations, so that the policy cannot drift from what a right means. */
#include "gateway/s3/provision/all_buckets.h"

#include <string.h>

#include "gateway/s3/api/operations.h"
#include "gateway/s3/auth/auth.h"
#include "net/text/text_buffer.h"

/* The text before and after the list of actions. */
#define HEAD                                                                                                                       \
    "{\"Version\": \"2012-10-17\", \"Statement\": [{\"Sid\": \"DeclaredRightToAllBuckets\", \"Effect\": \"Allow\", "               \
    "\"Resource\": \"arn:aws:s3:::*\", \"Action\": ["
#define TAIL "]}]}"

/* A preflight has no action.  The creation of buckets is an option of the key, and no part of a right. */
static bool is_granted(const struct s3_operation *op, S3__Right right)
{
    return op->action[0] != '\0' && op->right <= right && strcmp(op->action, "s3:CreateBucket") != 0;
}

static bool is_repeated(const struct s3_operation *op, S3__Right right)
{
    for (const struct s3_operation *earlier = s3_operations; earlier < op; earlier++)
        if (is_granted(earlier, right) && strcmp(earlier->action, op->action) == 0)
            return true;
    return false;
}

char *s3_all_buckets_policy(struct arena *a, S3__Right right)
{
    struct text_buffer actions = {0};

    if (right == S3__RIGHT__NO_RIGHT)
        return arena_text(a, BYTES_LIT(""));
    for (const struct s3_operation *op = s3_operations; op < s3_operations + s3_operation_count; op++) {
        if (!is_granted(op, right) || is_repeated(op, right))
            continue;
        const char *for_version = s3_action_for_version(op->action);

        text_printf(&actions, "%s\"%s\"", actions.len != 0 ? ", " : "", op->action);
        if (for_version != op->action)
            text_printf(&actions, ", \"%s\"", for_version);
    }
    if (right == S3__RIGHT__OWN) /* a header asks for it, and no operation */
        text_printf(&actions, ", \"s3:BypassGovernanceRetention\"");
    char *policy = actions.failed ? NULL : arena_printf(a, HEAD "%s" TAIL, actions.data);

    text_release(&actions);
    return policy;
}

bool s3_is_all_buckets_policy(const char *policy)
{
    if (strncmp(policy, HEAD, strlen(HEAD)) != 0)
        return false;
    const char *actions = policy + strlen(HEAD);

    return strcmp(actions + strcspn(actions, "]"), TAIL) == 0;
}
