#include "gateway/s3/store/targets.h"

#include "gateway/s3/base/event.h"
#include "gateway/s3/store/keys.h"

static bool is_held(const struct s3_txn *t, const S3__Target *target)
{
    return target->generation < t->holder->generation;
}

static int store_target(struct s3_txn *t, S3__Target *target)
{
    struct row_key k;

    target->number = map_unique(t->map);
    target->generation = t->holder->generation;
    target->is_held = false;
    return s3_txn_put(t, row_of_text(&k, ROW_TARGET, bytes_str(target->name)), &target->base);
}

static int append_target(struct s3_txn *t, S3__Target *target)
{
    target->is_held = is_held(t, target);
    return s3_txn_append(t, &t->result.targets, &t->result.n_targets, target);
}

static int find_target(struct s3_txn *t, const char *name, S3__Target **out)
{
    struct row_key k;

    if (strlen(name) > S3_TARGET_NAME_MAX)
        return S3_INVALID_ARGUMENT;
    return s3_txn_get(t, row_of_text(&k, ROW_TARGET, bytes_str(name)), &s3__target__descriptor, out);
}

static int check_room(struct s3_txn *t)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = s3_txn_scan(t, row_begin(&k, ROW_TARGET), &cursor);

    for (uint32_t i = 0; rc == 0 && i < S3_TARGETS_MAX; i++)
        rc = map_next(cursor, &row, &value);
    if (rc == 0)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "there are 256 targets, which is the limit");
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static bool is_same(const S3__Target *a, const S3__Target *b)
{
    return strcmp(a->url, b->url) == 0 && strcmp(a->token, b->token) == 0 && strcmp(a->ca, b->ca) == 0 &&
           strcmp(a->buckets, b->buckets) == 0;
}

int s3_serve_put_target(struct s3_txn *t, const S3__Call *call)
{
    S3__Target *target = call->put_target->target, *present = NULL;
    const char *fault = target != NULL ? s3_target_fault(target) : "the target is missing";

    if (fault != NULL)
        return s3_txn_reject(t, S3_INVALID_ARGUMENT, fault);
    int rc = find_target(t, target->name, &present);
    if (rc == 0 && present == NULL)
        rc = check_room(t);
    t->result.existed = present != NULL;
    if (rc != 0 || (present != NULL && is_same(present, target)))
        return rc;
    if (present != NULL && !call->put_target->replaces)
        return S3_ENTITY_ALREADY_EXISTS;
    return store_target(t, target);
}

int s3_serve_resume_target(struct s3_txn *t, const S3__Call *call)
{
    S3__Target *target = NULL;
    int rc = find_target(t, call->resume_target->name, &target);

    t->result.existed = target != NULL;
    if (rc != 0 || target == NULL)
        return rc;
    return store_target(t, target);
}

int s3_serve_get_target(struct s3_txn *t, const S3__Call *call)
{
    S3__Target *target = NULL;
    int rc = find_target(t, call->get_target->name, &target);

    if (rc != 0 || target == NULL)
        return rc;
    return append_target(t, target);
}

int s3_serve_remove_target(struct s3_txn *t, const S3__Call *call)
{
    S3__Target *target = NULL;
    struct row_key k;
    int rc = find_target(t, call->remove_target->name, &target);

    t->result.existed = target != NULL;
    if (target != NULL)
        map_delete(t->map, row_of_text(&k, ROW_TARGET, bytes_str(call->remove_target->name)));
    return rc;
}

int s3_serve_list_targets(struct s3_txn *t, const S3__Call *)
{
    S3__Catalog *catalog;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = catalog_load(t, &catalog);

    if (rc != 0)
        return rc;
    t->result.id = catalog->buckets_created;
    rc = s3_txn_scan(t, row_begin(&k, ROW_TARGET), &cursor);
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        S3__Target *target;

        if ((rc = s3_txn_decode(t, value, &s3__target__descriptor, &target)) != 0)
            break;
        target->token = target->ca = (char *)protobuf_c_empty_string;
        rc = append_target(t, target);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
