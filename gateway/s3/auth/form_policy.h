/* The signature and the policy of a POST form whose fields are complete.
 * Pure, except that credential_time_s() may replace the given time; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_FORM_POLICY_H
#define DFS_GATEWAY_S3_AUTH_FORM_POLICY_H

#include "gateway/s3/auth/form.h"
#include "gateway/s3/auth/signature.h"

/* Reads the signature, of either version, from the fields.  What is signed is the field "policy". */
struct verdict form_signature(const struct form *f, struct signature *s);
/* Checks that the policy has not expired, that its conditions hold, and that every field has one.  Sets the limits of the file. */
struct verdict form_check_policy(struct form *f, const char *bucket, uint64_t now_s);
/* Rewrites the fields as the headers that they stand for.  "acl" becomes x-amz-acl, and the signature's fields are removed. */
struct verdict form_to_headers(struct form *f);

#endif
