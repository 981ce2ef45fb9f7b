/* Help for an operator who sets a policy that was written for MinIO or its kin.  It keeps the meaning that it has in AWS.  Pure;
 * any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_POLICY_INPUT_H
#define DFS_GATEWAY_S3_AUTH_POLICY_INPUT_H

#include "gateway/service/arena.h"

/* The policy in the output of `mc admin policy info`, and without the empty NotAction and NotResource that RustFS writes, so that
 * gateways of every release can parse it.  A text that needs neither change is returned itself.  NULL: out of memory. */
char *policy_input_clean(struct arena *a, char *text);
/* For a valid policy, calls warn() with some sentences for each statement that does harm if its writer expects MinIO's meaning:
 * one that covers actions on a bucket but names only its objects, and one that denies an action either only with a version or only
 * without. */
void policy_input_warn(const char *text, void (*warn)(void *arg, const char *sentences), void *arg);

#endif
