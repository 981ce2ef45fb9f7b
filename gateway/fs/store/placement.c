/* Draws its conclusions from the rows that the transaction has loaded, and reads none itself. */
#include "gateway/fs/store/placement.h"

#include "gateway/fs/store/subvolume_rows.h"

const Fs__Subvolume *fs_placement_peek(const struct fs_txn *t, uint64_t subvolume)
{
    const struct fs_subvolume *s = t->subvolumes;

    while (s != NULL && subvolume != 0 && s->row->id != subvolume)
        s = s->next;
    return s != NULL ? s->row : NULL;
}

/* ---- where needles are ---- */

static const Fs__Placement *or_default(const Fs__Placement *p)
{
    static const Fs__Placement unnamed = FS__PLACEMENT__INIT;

    return p != NULL ? p : &unnamed;
}

static const Fs__Placement *placement_of_system(const struct fs_txn *t)
{
    return or_default(t->system != NULL ? t->system->placement : NULL);
}

/* Whether the needles that were born in a range of checkpoints may be in a collection. */
struct needle_query {
    const char *collection;
    uint64_t first_born, last_born;
};

static bool may_hold(const Fs__Placement *p, const Fs__Placement *inherited, const struct needle_query *q);

static bool name_may_hold(const char *name, const Fs__Placement *inherited, const struct needle_query *q)
{
    if (name[0] == '\0' && inherited != NULL)
        return may_hold(inherited, NULL, q);
    return strcmp(fs_normal_collection(name), q->collection) == 0;
}

/* `inherited` is what the empty name stands for, or NULL if that is the base.  A needle of the checkpoint in which the
 * collection was set may be on either side. */
static bool may_hold(const Fs__Placement *p, const Fs__Placement *inherited, const struct needle_query *q)
{
    if (q->last_born >= p->since && name_may_hold(p->collection, inherited, q))
        return true;
    for (size_t i = 0; i < p->n_earlier && q->first_born <= p->since; i++)
        if (name_may_hold(p->earlier[i], inherited, q))
            return true;
    return false;
}

static bool row_may_hold(const struct fs_txn *t, const Fs__Subvolume *row, const struct needle_query *q)
{
    return may_hold(or_default(row != NULL ? row->placement : NULL), placement_of_system(t), q);
}

bool fs_placement_uses(const struct fs_txn *t, const Fs__Subvolume *row, const char *collection)
{
    return row_may_hold(t, row, &(struct needle_query){.collection = collection, .last_born = UINT64_MAX});
}

bool fs_placement_may_hold(const struct fs_txn *t, const Fs__Subvolume *row, const char *collection, uint64_t born)
{
    return row_may_hold(t, row, &(struct needle_query){.collection = collection, .first_born = born, .last_born = born});
}

static bool is_listed(char *const *names, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(names[i], name) == 0)
            return true;
    return false;
}

bool fs_placement_is_avoided(const struct fs_txn *t, const char *collection)
{
    const Fs__Call *call = t->call;

    if (call == NULL || !fs_has_collections(t))
        return false;
    if (call->op_case == FS__CALL__OP_PLAN_DRAIN)
        return is_listed(call->plan_drain->avoided, call->plan_drain->n_avoided, collection);
    if (call->op_case == FS__CALL__OP_PLAN_CLEANING)
        return is_listed(call->plan_cleaning->avoided, call->plan_cleaning->n_avoided, collection);
    return false;
}
