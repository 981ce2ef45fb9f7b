/* A call to a service has one int as its outcome: 0, a negative DFS_E* code, or a positive error of the service, which is an errno
 * value for file systems and an enum s3_error for S3.  So ESTALE and DFS_ESTALE differ in kind.  Pure; any thread. */
#ifndef DFS_GATEWAY_SERVICE_OUTCOME_H
#define DFS_GATEWAY_SERVICE_OUTCOME_H

/* The service has given no verdict, so a client cannot know whether its change was made. */
static inline bool outcome_is_failure(int rc)
{
    return rc < 0;
}

/* The service has examined the call, and declines it. */
static inline bool outcome_is_rejection(int rc)
{
    return rc > 0;
}

#endif
