/* Compares the accounts with the keys of the cluster, and stores them.  One call stores a key with its policy and its terms, and a
 * parent comes before its service accounts, so a new key never has more rights than it is to have. */
#include "cli/s3/import/accounts.h"

#include "gateway/s3/base/credentials.h"
#include "gateway/s3/store/keys.h"
#include "needle/check.h"

struct plan {
    struct import *im;
    const S3__Result *stored;
    json_t *by_name, *by_id; /* the index in `stored`; or -1 for a key that the import will create */
    size_t created, changed;
};

#define note(p, a, reason, ...) report_note(&(p)->im->report, (a)->subject, (a)->key.id, reason, __VA_ARGS__)

static int enter(struct plan *p, const S3__AccessKey *key, json_int_t index)
{
    /* Nothing has checked that the texts of a stored key are UTF-8. */
    if (json_object_set_new_nocheck(p->by_name, key->name, json_integer(index)) != 0 ||
        json_object_set_new_nocheck(p->by_id, key->id, json_integer(index)) != 0)
        return import_out_of_memory(p->im);
    return 0;
}

static const S3__AccessKey *stored_key(const struct plan *p, json_t *table, const char *text)
{
    json_t *index = json_object_get(table, text);

    return index != NULL && json_integer_value(index) >= 0 ? p->stored->access_keys[json_integer_value(index)] : NULL;
}

/* An export does not say who the root user is.  Another parent that it lacks, such as an earlier root user, has no rights. */
static bool is_root(const struct plan *p, const char *name)
{
    const char *given = p->im->run.options->root_user;
    const S3__AccessKey *key = stored_key(p, p->by_id, name);

    return given[0] != '\0' ? strcmp(name, given) == 0 : key != NULL && key->admin;
}

/* Whether a key other than `own`, which may be NULL, is in the way.  The rules are those of gateway/s3/store/keys.c. */
static bool is_taken(const struct plan *p, const S3__AccessKey *wanted, const S3__AccessKey *own)
{
    const struct {
        json_t *table;
        const char *text;
    } uses[] = {{p->by_name, wanted->name}, {p->by_id, wanted->id}, {p->by_id, wanted->name}, {p->by_name, wanted->id}};

    for (size_t i = 0; i < ARRAY_LEN(uses) - (wanted->user_name[0] != '\0'); i++)
        if (json_object_get(uses[i].table, uses[i].text) != NULL &&
            (own == NULL || stored_key(p, uses[i].table, uses[i].text) != own))
            return true;
    return own != NULL && (own->admin || own->trust != NULL);
}

static int compare(struct plan *p, const S3__AccessKey *wanted, const S3__AccessKey *listed, bool *is_same)
{
    struct arena arena = {0};
    S3__AccessKey *key;
    int rc = s3_admin_get_key(holder_caller(&p->im->run.client, &arena), listed->id, &key);

    *is_same = key != NULL && s3_is_same_key(key, wanted) && strcmp(key->policy, wanted->policy) == 0 &&
               key->is_disabled == wanted->is_disabled && key->expires_s == wanted->expires_s &&
               strcmp(key->user_name, wanted->user_name) == 0 && strcmp(key->parent_name, wanted->parent_name) == 0 &&
               (key->parent != NULL) == (wanted->parent_name[0] != '\0') && (key->n_permits == 0 || !p->im->run.options->overwrite);
    arena_release(&arena);
    return rc;
}

static enum report_outcome decide(struct plan *p, const struct imported_account *a, const S3__AccessKey *own, bool is_same)
{
    if (is_same)
        return REPORT_UNCHANGED;
    if (is_taken(p, &a->key, own)) {
        note(p, a, "key_taken",
             "It is left out, because an admin key, a role or a key of another name has its name or id. Remove that one and run "
             "the import again, or create another key with `dfs s3 key new`.");
    } else if (own != NULL && !p->im->run.options->overwrite) {
        note(p, a, "key_exists", "A key of this name exists and differs, so it is kept as it is. -overwrite replaces it.");
        return REPORT_KEPT;
    } else if (a->needs_root && !is_root(p, a->key.user_name)) {
        note(p, a, "parent_unknown",
             "It is left out, because the export lacks its parent '%s'. If that is MinIO's root user, name it with -rootUser.",
             a->key.user_name);
    } else if (a->parent != NULL && (a->parent->outcome == REPORT_KEPT || a->parent->outcome == REPORT_LEFT_OUT)) {
        note(p, a, "parent_not_imported", "It is left out, because its parent is not imported. See the note on that user.");
    } else {
        return own != NULL ? REPORT_CHANGED : REPORT_CREATED;
    }
    return REPORT_LEFT_OUT;
}

static int plan_account(struct plan *p, struct imported_account *a)
{
    const S3__AccessKey *own = stored_key(p, p->by_name, a->key.name);
    bool is_same = false;
    int rc = own != NULL ? compare(p, &a->key, own, &is_same) : 0;

    if (rc != 0)
        return rc;
    a->outcome = decide(p, a, own, is_same);
    if (own != NULL && own->n_permits != 0 && a->outcome == REPORT_UNCHANGED)
        note(p, a, "rights_kept",
             "Its key also keeps the rights to buckets that it has got in dfs. `dfs s3 key list` shows them, and -overwrite "
             "removes them.");
    if (own != NULL && own->n_permits != 0 && a->outcome == REPORT_CHANGED)
        note(p, a, "rights_removed",
             "Its key loses the rights to buckets that it has got in dfs, because MinIO has not given them. `dfs s3 allow` grants "
             "them again.");
    p->changed += a->outcome == REPORT_CHANGED;
    p->created += a->outcome == REPORT_CREATED;
    return a->outcome == REPORT_CREATED ? enter(p, &a->key, -1) : 0;
}

static int plan_all(struct plan *p, struct imported_accounts *all)
{
    struct command_run *run = &p->im->run;
    int rc = 0;

    for (size_t i = 0; i < p->stored->n_access_keys && rc == 0; i++)
        rc = enter(p, p->stored->access_keys[i], (json_int_t)i);
    for (struct imported_account *a = all->v; a < all->v + all->count && rc == 0; a++) {
        if (a->outcome != REPORT_LEFT_OUT)
            rc = plan_account(p, a);
        report_count(&p->im->report, a->subject, a->outcome);
    }
    if (rc == 0 && p->stored->n_access_keys + p->created > S3_KEYS_MAX)
        return command_fail(run, DFS_ETOOBIG, "the cluster has %zu keys and would get %zu more, but it can have at most %u",
                            p->stored->n_access_keys, p->created, S3_KEYS_MAX);
    return rc;
}

int accounts_plan(struct import *im, struct imported_accounts *all)
{
    S3__Result *stored = NULL;

    if (all->count == 0)
        return 0;
    int rc = COMMAND_ADMIN(&im->run, s3_admin_list_keys, &stored);
    if (rc != 0)
        return rc;
    struct plan p = {.im = im, .stored = stored, .by_name = json_object(), .by_id = json_object()};
    rc = plan_all(&p, all);
    json_decref(p.by_name);
    json_decref(p.by_id);
    return rc;
}

int accounts_apply(struct import *im, struct imported_accounts *all)
{
    int rc = 0;

    for (struct imported_account *a = all->v; a < all->v + all->count && rc == 0; a++) {
        unsigned flags = S3_KEY_SETS_TERMS | (a->outcome == REPORT_CHANGED ? S3_KEY_REPLACES : 0);

        if (a->outcome != REPORT_CREATED && a->outcome != REPORT_CHANGED)
            continue;
        im->run.key_name = a->key.name;
        im->run.has_changed = true;
        rc = COMMAND_ADMIN(&im->run, s3_admin_put_key, &a->key, flags);
        arena_release(&im->run.arena);
    }
    return rc;
}
