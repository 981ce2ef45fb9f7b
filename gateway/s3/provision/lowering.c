/* Lowers a key's or a role's rights to the declared ones, before it gets another secret, trust or policy.  Otherwise the new secret
 * would have the old rights until their own declarations are applied, or a right would outlast the policy that has limited it. */
#include "gateway/s3/provision/steps.h"

static void lower_next(struct provisioner *p, const S3__Result *result);

/* Advances progress.right_index to the next right of the present key that can be lower than a stored one. */
static const struct s3_declaration *find_right(struct provisioner *p)
{
    for (; p->progress.right_index < p->declared->count; p->progress.right_index++) {
        const struct s3_declaration *d = &p->declared->items[p->progress.right_index];

        if (d->kind == S3_DECLARED_RIGHT && d->key == p->item->key && d->right != S3__RIGHT__OWN)
            return d;
    }
    return NULL;
}

static void skip_the_rest(struct provisioner *p)
{
    p->progress.right_index = p->declared->count;
    provision_again(p, NULL);
}

static void on_entry(struct provisioner *p, const S3__Result *result)
{
    S3__Right wanted = p->declared->items[p->progress.right_index].right;

    if (result->n_entries == 1 && provision_right_of(p->stored_key, result->entries[0]->id) > wanted)
        provision_set_right(p, result->entries[0]->id, wanted, lower_next);
    else
        lower_next(p, NULL);
}

static void lower_present(struct provisioner *p)
{
    const struct s3_declaration *right = find_right(p);
    S3__Name name = S3__NAME__INIT;

    if (right == NULL) {
        provision_again(p, NULL);
        return;
    }
    name.name = right->bucket;
    provision_call(p, NULL, S3_CALL(GET_ENTRY, get_entry, &name), S3_NO_SUCH_BUCKET, on_entry);
}

static void lower_next(struct provisioner *p, const S3__Result *result)
{
    (void)result;
    p->progress.right_index++;
    lower_present(p);
}

static void on_key_with_rights(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *key = result->access_key;

    if (key == NULL || key->n_permits == 0) {
        skip_the_rest(p);
        return;
    }
    p->stored_key = provision_keep(p, &key->base);
    if (p->stored_key != NULL)
        lower_present(p);
}

/* A key is not replaced by a role of its name, nor the reverse. */
static void on_named_key(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *key = result->access_key;

    if (key != NULL && (key->trust != NULL) == (p->item->key->trust != NULL))
        provision_get_key(p, key->id, on_key_with_rights);
    else
        skip_the_rest(p);
}

bool provision_lower_rights(struct provisioner *p)
{
    if (find_right(p) == NULL)
        return false;
    provision_get_named_key(p, p->item->key->name, on_named_key);
    return true;
}
