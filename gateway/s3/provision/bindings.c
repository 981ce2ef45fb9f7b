/* Binds a declared bucket to its files, as `dfs s3 bucket -fs` does.  Unlike that command, it replaces no other binding, and
 * resumes no suspended one. */
#include "gateway/s3/admin/bindings.h"
#include "gateway/s3/admin/buckets.h"
#include "gateway/s3/provision/steps.h"
#include "net/health/advice.h"

#define NOT_EMPTY "it has objects or open uploads, and only an empty bucket can serve files"

static struct fs_caller file_systems_of(struct provisioner *p)
{
    return s3_caller_of_file_systems(p->gateway, &p->arena, p->error);
}

/* The file systems may be starting and provisioning at the same time, but that creates no subvolumes. */
static int find_files(struct provisioner *p, S3__Binding *found)
{
    int rc;

    do
        rc = s3_admin_find_files(file_systems_of(p), p->item->files, found);
    while (rc != 0 && rc != EINVAL && rc != DFS_ETIMEOUT && provision_await_gateways(p));
    return rc;
}

static int unbind(struct provisioner *p, S3__Result **stored)
{
    const S3__Bucket *bucket = (*stored)->bucket;
    char warning[ERROR_LINE_MAX];
    int rc = s3_admin_unbind(p->caller, bucket, warning);

    if (warning[0] != '\0')
        log_warning("%s", warning);
    return rc != 0 ? rc : s3_admin_read_bucket(p->caller, bucket->entry, stored);
}

int provision_prepare_binding(struct provisioner *p, S3__Result **stored, S3__Binding *found)
{
    const struct s3_declaration *d = p->item;
    const S3__Bucket *bucket = *stored != NULL ? (*stored)->bucket : NULL;
    const S3__Binding *present = bucket != NULL ? bucket->binding : NULL;

    if (d->files == NULL || strcmp(d->files, present != NULL ? present->name : "") == 0)
        return 0;
    p->where = d->files_where;
    if (present != NULL && d->files[0] == '\0')
        return unbind(p, stored);
    if (present != NULL)
        return provision_reject(p, "it serves other files; end that first, with `fs = none`");
    if (bucket != NULL && bucket->suspended_binding != NULL)
        return provision_reject(p, "a restore has suspended its binding. Review its settings and files, and run: %s",
                                advice_command("dfs s3 bucket %s -fs %s", d->bucket, d->files).text);
    if (bucket != NULL && s3_admin_has_content((*stored)->usage))
        return provision_reject(p, NOT_EMPTY);
    return find_files(p, found);
}

int provision_bind(struct provisioner *p, const S3__BucketEntry *entry, S3__Binding *found)
{
    S3__BindBucket bind = S3__BIND_BUCKET__INIT;

    bind.binding = found;
    bind.enables_implicit_dirs = p->item->settings[S3__SETTING__IMPLICIT_DIRS] == NULL;
    p->where = p->item->files_where;
    int rc = s3_admin_bind(p->caller, file_systems_of(p), entry, &bind);

    return rc == S3_BUCKET_NOT_EMPTY ? provision_reject(p, NOT_EMPTY) : rc;
}
