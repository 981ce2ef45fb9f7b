/* The rows share their letter with the catalog, so release 0.8.0 keeps them, and its audit accepts them. */
#include "gateway/s3/store/declared.h"

#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/store/keys.h"

static bool is_valid(const S3__Declared *d)
{
    return strlen(d->key) <= S3_KEY_NAME_MAX && (d->bucket[0] != '\0' ? s3_is_bucket_name(d->bucket) : d->key[0] != '\0');
}

static struct bytes row_of_declared(struct row_key *k, const char *key, struct bytes bucket)
{
    row_of_text(k, ROW_DECLARED, bytes_str(key));
    row_add_byte(k, 0);
    return row_add_text(k, bucket);
}

/* ---- changes that a start would revert ---- */

/* *out becomes NULL if that is not declared. */
static int find(struct s3_txn *t, const S3__AccessKey *key, struct bytes bucket, S3__Declared **out)
{
    struct row_key k;

    if (bucket.n > S3_BUCKET_NAME_MAX)
        return DFS_ECORRUPT;
    int rc = s3_txn_get(t, row_of_declared(&k, key->name, bucket), &s3__declared__descriptor, out);

    if (rc == 0 && *out != NULL && (*out)->is_role != (key->trust != NULL))
        *out = NULL;
    return rc;
}

static int reject(struct s3_txn *t, const S3__Declared *d, const char *noun)
{
    const char *text =
        arena_printf(&t->arena,
                     "The %s is declared in %.120s, and would return at the next start. Delete it there, keep some "
                     "other declaration, and restart the gateways. `dfs s3 key set %s -disabled` takes effect at once.",
                     noun, d->place, d->key);

    return text != NULL ? s3_txn_reject(t, S3_INVALID_REQUEST, text) : DFS_ENOMEM;
}

int declared_check_removal(struct s3_txn *t, const S3__AccessKey *key)
{
    S3__Declared *d = NULL;
    int rc = find(t, key, BYTES_LIT(""), &d);

    return rc != 0 || d == NULL ? rc : reject(t, d, d->is_role ? "role" : "key");
}

int declared_check_lowering(struct s3_txn *t, const S3__AccessKey *key, struct bytes bucket, S3__Right right)
{
    S3__Declared *d = NULL;
    int rc = find(t, key, bucket, &d);

    return rc != 0 || d == NULL || d->right <= right ? rc : reject(t, d, "right");
}

/* ---- calls ---- */

int s3_serve_list_declared(struct s3_txn *t, const S3__Call *)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = s3_txn_scan(t, row_begin(&k, ROW_DECLARED), &cursor);

    if (rc == 0) /* past the catalog and the last removals */
        rc = map_seek(cursor, row_of_declared(&k, "", BYTES_LIT("\1")));
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        S3__Declared *d = NULL;

        rc = s3_txn_decode(t, value, &s3__declared__descriptor, &d);
        if (rc == 0)
            rc = s3_txn_append(t, &t->result.declared, &t->result.n_declared, d);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int s3_serve_put_declared(struct s3_txn *t, const S3__Call *call)
{
    struct row_key k;
    int rc = 0;

    for (size_t i = 0; i < call->put_declared->n_items && rc == 0; i++) {
        const S3__Declared *d = call->put_declared->items[i];

        rc = is_valid(d) ? s3_txn_put(t, row_of_declared(&k, d->key, bytes_str(d->bucket)), &d->base) : S3_INVALID_ARGUMENT;
    }
    return rc;
}

int s3_serve_withdraw(struct s3_txn *t, const S3__Call *call)
{
    const S3__Declared *d = call->withdraw;
    struct row_key k;

    if (!is_valid(d))
        return S3_INVALID_ARGUMENT;
    map_delete(t->map, row_of_declared(&k, d->key, bytes_str(d->bucket)));
    if (d->key[0] == '\0')
        return 0;
    return d->bucket[0] != '\0' ? permit_withdraw(t, d) : access_key_withdraw(t, d->key, d->is_role);
}
