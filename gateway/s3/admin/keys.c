/* Each function is one call to the first partition, which has all keys. */
#include "gateway/s3/admin/keys.h"

#include "gateway/s3/base/credentials.h"
#include "needle/err.h"

int s3_admin_list_keys(struct s3_caller c, S3__Result **out)
{
    return s3_caller_call(c, NULL, S3_CALL(LIST_KEYS, list_keys, &(S3__Empty)S3__EMPTY__INIT), out);
}

static int call_for_key(struct s3_caller c, S3__Call *call, S3__AccessKey **out)
{
    S3__Result *result = NULL;
    int rc = s3_caller_call(c, NULL, call, &result);

    *out = rc == 0 ? result->access_key : NULL;
    return rc == 0 && *out == NULL ? s3_caller_incomplete(c) : rc;
}

int s3_admin_get_key(struct s3_caller c, const char *id, S3__AccessKey **out)
{
    S3__GetKey get = S3__GET_KEY__INIT;

    get.id = (char *)id;
    return call_for_key(c, S3_CALL(GET_KEY, get_key, &get), out);
}

int s3_admin_get_named_key(struct s3_caller c, const char *name, S3__AccessKey **out)
{
    S3__Name get = S3__NAME__INIT;

    get.name = (char *)name;
    return call_for_key(c, S3_CALL(GET_NAMED_KEY, get_named_key, &get), out);
}

static S3__PutKey put_of(S3__AccessKey *key, unsigned flags)
{
    S3__PutKey put = S3__PUT_KEY__INIT;

    put.key = key;
    put.replaces = (flags & S3_KEY_REPLACES) != 0;
    put.sets_terms = (flags & S3_KEY_SETS_TERMS) != 0;
    return put;
}

int s3_admin_put_key(struct s3_caller c, S3__AccessKey *key, unsigned flags)
{
    S3__PutKey put = put_of(key, flags);

    return s3_caller_call(c, NULL, S3_CALL(PUT_KEY, put_key, &put), NULL);
}

int s3_admin_put_role(struct s3_caller c, S3__AccessKey *role, unsigned flags)
{
    struct s3_credentials *generated = arena_alloc(c.arena, sizeof *generated);
    S3__PutKey put = put_of(role, flags);

    if (generated == NULL)
        return error_line_take(c.error, DFS_ENOMEM, NULL);
    s3_credentials_generate(generated);
    role->id = generated->id;
    role->secret = generated->secret;
    return s3_caller_call(c, NULL, S3_CALL(PUT_ROLE, put_role, &put), NULL);
}

int s3_admin_remove_key(struct s3_caller c, const char *name)
{
    S3__Name remove = S3__NAME__INIT;

    remove.name = (char *)name;
    return s3_caller_call(c, NULL, S3_CALL(REMOVE_KEY, remove_key, &remove), NULL);
}

int s3_admin_set_key_policy(struct s3_caller c, const char *name, const char *policy, S3__Result **out)
{
    S3__SetKeyPolicy set = S3__SET_KEY_POLICY__INIT;

    set.key_name = (char *)name;
    set.policy = (char *)policy;
    return s3_caller_call(c, NULL, S3_CALL(SET_KEY_POLICY, set_key_policy, &set), out);
}

static int set_right(struct s3_caller c, const char *name, uint64_t bucket, S3__Right right, bool is_declared)
{
    S3__SetPermit set = S3__SET_PERMIT__INIT;
    S3__Permit permit = S3__PERMIT__INIT;

    permit.bucket = bucket;
    permit.right = right;
    set.key_name = (char *)name;
    set.permit = &permit;
    set.is_declared = is_declared;
    return s3_caller_call(c, NULL, S3_CALL(SET_PERMIT, set_permit, &set), NULL);
}

int s3_admin_set_right(struct s3_caller c, const char *name, uint64_t bucket, S3__Right right)
{
    return set_right(c, name, bucket, right, false);
}

int s3_admin_set_declared_right(struct s3_caller c, const char *name, uint64_t bucket, S3__Right right)
{
    return set_right(c, name, bucket, right, true);
}

int s3_admin_enable_key(struct s3_caller c, const char *name)
{
    S3__SetKeyValidity set = S3__SET_KEY_VALIDITY__INIT;

    set.key_name = (char *)name;
    set.sets_disabled = true;
    return s3_caller_call(c, NULL, S3_CALL(SET_KEY_VALIDITY, set_key_validity, &set), NULL);
}
