/* The ARNs of keys, roles and sessions, and the parameter RoleArn.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_ROLE_ARN_H
#define DFS_GATEWAY_S3_AUTH_ROLE_ARN_H

#include "needle/bytes.h"

#define ARN_ACCOUNT    "000000000000"
#define ARN_OF_KEY     "arn:aws:iam::" ARN_ACCOUNT ":user/"
#define ARN_OF_ROLE    "arn:aws:iam::" ARN_ACCOUNT ":role/"
#define ARN_OF_SESSION "arn:aws:sts::" ARN_ACCOUNT ":assumed-role/"

/* The last element of "arn:aws:iam::ACCOUNT:role/[PATH/]NAME", or NULL if `arn` is NULL or has another form. */
char *role_arn_name(char *arn);

/* The following are for a value of another form, which is either a placeholder or a mistake. */

/* Whether it was evidently meant for a role, whichever that is. */
bool role_arn_is_mistyped(const char *arn);
/* The part of it that may contain a name, as a view.  NULL is allowed. */
struct bytes role_arn_resource(const char *arn);
/* Moves *rest past its next word that may be the name of a role, and returns that word.  It is empty after the last. */
struct bytes role_arn_next_word(struct bytes *rest);

#endif
