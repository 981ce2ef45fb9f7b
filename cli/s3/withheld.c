/* A policy is printed whole, because no other command shows it afterwards. */
#include "cli/s3/withheld.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "gateway/s3/auth/narrowing.h"
#include "gateway/s3/base/credentials.h"
#include "net/health/advice.h"

#define NARROWED "has changed later, so it allows only what it allowed at both times"

void withheld_right_warn(const char *tool, const char *key, const char *bucket, S3__Right right)
{
    tool_complain(
        tool,
        "warning: a right of the key '%s' to the bucket '%s' is withheld, because it may have been revoked. To give it, run: %s",
        key, bucket, advice_command("dfs s3 allow %s %s %s", key, bucket, s3_right_name(right)).text);
}

static void print_policy(const char *policy)
{
    fprintf(stderr, "The saved policy is: %s\n", policy[0] != '\0' ? policy : "none");
}

void withheld_key_policy_warn(const char *tool, const S3__AccessKey *saved)
{
    tool_complain(tool, "warning: the policy of the key '%s' " NARROWED ". To set another, run: %s", saved->name,
                  advice_command("dfs s3 policy %s FILE", saved->name).text);
    print_policy(saved->policy);
}

void withheld_settings_warn(const char *tool, const S3__Bucket *saved, int changes)
{
    const char *name = saved->entry->name;

    if ((changes & NARROWED_PUBLIC) != 0)
        tool_complain(tool, "warning: the bucket '%s' is not public, because it was made private later. To publish it, run: %s",
                      name, advice_command("dfs s3 bucket %s -public", name).text);
    if ((changes & NARROWED_ACL) != 0)
        tool_complain(tool, "warning: the ACL of the bucket '%s' " NARROWED ". PutBucketAcl sets another", name);
    if ((changes & NARROWED_GUARDS) != 0)
        tool_complain(tool,
                      "warning: the bucket '%s' also has the limits that it got later. PutPublicAccessBlock, "
                      "PutBucketOwnershipControls and `dfs s3 bucket -trashRequests` lift them",
                      name);
    if ((changes & NARROWED_POLICY) != 0) {
        tool_complain(tool, "warning: the policy of the bucket '%s' " NARROWED ". PutBucketPolicy sets another", name);
        print_policy(saved->policy);
    }
}
