/* What the files of this directory share.  The functions run on the fiber of the passes.  Those that apply a declaration, or a part
 * of one, return as the procedures of gateway/s3/admin do, and an error ends the declaration. */
#ifndef DFS_GATEWAY_S3_PROVISION_STEPS_H
#define DFS_GATEWAY_S3_PROVISION_STEPS_H

#include "gateway/s3/admin/caller.h"
#include "gateway/s3/provision/provisioner.h"
#include "gateway/service/provision_passes.h"

struct provisioner {
    struct s3_gateway *gateway;
    const struct s3_declarations *declared;
    void (*may_serve)(void *arg); /* NULL once it has been called */
    void *arg;
    struct provision_passes passes;
    uint32_t pauses;   /* of this pass, so that a missing gateway delays the start only once */
    bool has_given;    /* a declaration has changed something since the records were last compared */
    bool has_reported; /* a failure, in this pass */

    /* The present declaration. */
    const struct s3_declaration *item; /* NULL in the steps of withdrawal.c */
    const char *where;                 /* the line that a failure is reported for */
    struct s3_caller caller;
    struct arena arena;
    char error[ERROR_LINE_MAX];
};

/* Waits before a call is repeated.  False: this pass has waited long enough for other gateways. */
bool provision_await_gateways(struct provisioner *p);
/* Reports a failure at p->where, so that the next pass repeats the declaration. */
void provision_report(struct provisioner *p, const char *why);
/* Sets the error line, and returns a code that is not an outage. */
#define provision_reject(p, ...) (error_line_set((p)->error, 0, __VA_ARGS__), S3_INVALID_ARGUMENT)

/* bindings.c.  Finds the files that the bucket is to serve, or ends its binding and reads *stored again, which is NULL for a bucket
 * that does not exist.  `found` keeps its file system of 0 unless provision_bind() is to follow. */
int provision_prepare_binding(struct provisioner *p, S3__Result **stored, S3__Binding *found);
int provision_bind(struct provisioner *p, const S3__BucketEntry *entry, S3__Binding *found);

/* withdrawal.c.  Ends the access that is no longer declared, and records that which is. */
int provision_withdraw(struct provisioner *p);
/* Only stores the records that the cluster lacks. */
int provision_record_missing(struct provisioner *p);

/* One for each kind of declaration: keys.c has three of them, and buckets.c the last. */
int provision_key(struct provisioner *p);
int provision_role(struct provisioner *p);
int provision_right(struct provisioner *p);
int provision_bucket(struct provisioner *p);

#endif
