/* What the files of this directory share.  A declaration is applied by a chain of steps, each of which starts a call or ends the
 * declaration.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_PROVISION_STEPS_H
#define DFS_GATEWAY_S3_PROVISION_STEPS_H

#include "gateway/journal/register_client.h"
#include "gateway/s3/base/background_call.h"
#include "gateway/s3/base/binding_search.h"
#include "gateway/s3/base/error.h"
#include "gateway/s3/provision/provisioner.h"
#include "gateway/service/provision_passes.h"
#include "net/pb/fs.pb-c.h"

typedef void provision_step(struct provisioner *p, const S3__Result *result);
typedef void provision_file_step(struct provisioner *p, const Fs__Result *result);

/* The state of one declaration.  It is zeroed for the next one, but not by provision_again(). */
struct provision_progress {
    uint32_t valid_collections;   /* how many of a bucket's pairs the masters have accepted */
    bool may_name_collections;    /* all of them */
    uint32_t right_index;         /* of a key or a role: its rights among the earlier declarations have been lowered */
    struct binding_search search; /* for the files that a bucket is to serve */
    bool has_found_files;         /* so the binding of that is complete, and is still to be stored */
    bool has_failed;              /* a failure has been reported */
};

struct provisioner {
    struct s3_gateway *gateway;
    const struct s3_declarations *declared;
    void (*may_serve)(void *arg); /* NULL once it has been called */
    void *arg;
    struct provision_passes passes;
    uint32_t pauses; /* of this pass, so that a missing gateway delays the start only once */

    /* The declaration at passes.position. */
    const struct s3_declaration *item;
    const char *where; /* the line that a failure is reported for */
    struct provision_progress progress;
    struct arena arena;
    S3__BucketEntry *entry;                 /* of its bucket, in `arena` */
    uint32_t differing;                     /* a bit for each S3__Setting of that bucket that is still to be written */
    uint8_t exposed[S3_DECLARED_RULES_MAX]; /* for each lifecycle rule, the enum s3_exposure that is still to be ruled out */
    bool sets_policy;                       /* of a key or a role */
    const S3__AccessKey *stored_key;        /* while its rights are lowered, in `arena` */
    uint64_t trusted_key;                   /* of a role: the number that its key has now */
    struct register_call choice;

    struct background_call call;
    enum s3_error expected; /* the only error that `next` handles itself */
    S3__Call__OpCase op;
    provision_step *next;
    struct partition_call file_call; /* to the service of file systems, instead of `call` */
    provision_file_step *next_for_files;
    const S3__Bucket *unbound;         /* whose binding is about to end, in `arena` */
    struct background_call abort_call; /* for its uploads, instead of `call` */
};

/* Calls the bucket's partition, or the first one if that is NULL, and continues with `next`.  Any error but `expected` is reported.
 * It also ends the declaration, unless settings are still `differing`. */
void provision_call(struct provisioner *p, const S3__BucketEntry *bucket, S3__Call *call, enum s3_error expected,
                    provision_step *next);
/* Looks up the entry of the declaration's bucket. */
void provision_get_entry(struct provisioner *p, enum s3_error expected, provision_step *next);
/* Returns a copy of the message that replaces the content of p->arena.  NULL: it has ended the declaration. */
void *provision_keep(struct provisioner *p, const ProtobufCMessage *message);
/* Keeps the result's entry beyond the call.  False: it has ended the declaration. */
bool provision_keep_entry(struct provisioner *p, const S3__Result *result);
/* The first goes on to the next declaration, and the second begins this one again.  They ignore the result. */
provision_step provision_finish, provision_again;
/* Begins the declaration again after a pause.  False: this pass has waited long enough for gateways that are starting. */
bool provision_await_gateways(struct provisioner *p);
/* Reports a failure at p->where, so that the next pass repeats the declaration. */
void provision_report(struct provisioner *p, const char *why);
/* The same, and goes on to the next declaration. */
void provision_fail(struct provisioner *p, const char *why);

/* keys.c.  The result of these two has no access_key if there is none.  Only the first returns the permits. */
void provision_get_key(struct provisioner *p, char *id, provision_step *next);
void provision_get_named_key(struct provisioner *p, char *name, provision_step *next);
/* The key's right to the bucket with that id, among its permits. */
S3__Right provision_right_of(const S3__AccessKey *key, uint64_t bucket);
/* Gives the declaration's key that right. */
void provision_set_right(struct provisioner *p, uint64_t bucket, S3__Right right, provision_step *next);

/* lowering.c.  Lowers those stored rights of the key or role that exceed the declared ones, and begins the declaration again.
 * False: that has been done, or it declares no such right. */
bool provision_lower_rights(struct provisioner *p);

/* bindings.c.  Finds the files that the bucket is to serve, or ends its binding, and begins the declaration again.  False: nothing
 * of that is left to do.  `stored` and `usage` are NULL for a bucket that does not exist. */
bool provision_prepare_binding(struct provisioner *p, const S3__Bucket *stored, const S3__Usage *usage);
/* Binds the bucket to the files that were found, if any, and ends the declaration.  After a failure it binds nothing, because the
 * setting that has failed may be the one that keeps the files private. */
void provision_complete_binding(struct provisioner *p);

/* The first step for each kind of declaration: keys.c has three of them, and buckets.c the last. */
void provision_key(struct provisioner *p);
void provision_role(struct provisioner *p);
void provision_right(struct provisioner *p);
void provision_bucket(struct provisioner *p);

#endif
