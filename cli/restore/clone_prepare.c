/* The steps of a clone before its copy: the pin, the subvolume, and the mark. */
#include "cli/restore/clone.h"

#include "cli/fs/fs_placement.h"
#include "cli/restore/clone_room.h"
#include "gateway/service/outcome.h"
#include "gateway/tools/fs/unfinished_clone.h"

struct preparation {
    struct fs_admin *admin;
    const Fs__Entry *entry;
    struct clone_request *request;
    uint64_t origin;
    bool has_pin;
    struct fs_pin pin;
    Fs__Subvolume *target;
};

/* The quota of the source may have been set below its usage. */
static uint64_t inherited_quota(uint64_t quota, uint64_t used)
{
    return quota != 0 ? max_u64(quota, used) : 0;
}

static int choose_quotas(const struct preparation *p, const Fs__Subvolume *source)
{
    struct clone_request *r = p->request;

    if (!r->sets_quota)
        r->quota_bytes = inherited_quota(source->quota_bytes, source->counters->bytes);
    if (!r->sets_files)
        r->quota_files = inherited_quota(source->quota_files, source->counters->files);
    return pin_source_check_size(p->admin, source, r->sets_quota ? r->quota_bytes : 0, r->quota_files);
}

static char *choose_collection(const struct clone_request *r, const Fs__Subvolume *source)
{
    return fs_collection_for_call(r->collection[0] != '\0' ? r->collection : fs_named_collection(source->placement));
}

bool clone_has_other_collection(const struct clone_request *request, const Fs__Subvolume *target)
{
    return strcmp(choose_collection(request, target), fs_named_collection(target->placement)) != 0;
}

static int check_room(const struct preparation *p, const Fs__Subvolume *source)
{
    return clone_room_check(p->admin, p->entry, source->counters, choose_collection(p->request, source));
}

static int take_pin(struct preparation *p)
{
    struct pin_source *source = &p->request->source;
    int rc = pin_source_find(p->admin, p->entry, source);

    p->pin = clone_pin_of(p->request->target, p->origin);
    if (rc == 0)
        rc = choose_quotas(p, source->subvolume);
    if (rc == 0)
        rc = check_room(p, source->subvolume);
    if (rc == 0)
        rc = pin_source_pin(p->admin, p->entry, source, &p->pin);
    p->has_pin = rc == 0;
    return rc;
}

/* Drops the pin of a clone that will not exist, and keeps the error that says why.  A lack of room does not cost
 * the last copy of the source. */
static int give_up(const struct preparation *p, int cause)
{
    char why[JOURNAL_ADMIN_ERROR_MAX];
    bool lacks_room = cause == ENOSPC || cause == EDQUOT;

    if (!p->has_pin || (lacks_room && p->request->is_source_gone))
        return cause;
    memcpy(why, p->admin->client.admin.error, sizeof why);
    int rc = fs_pin_drop(p->admin, &p->pin);

    return rc != 0 ? rc : fs_admin_fail(p->admin, cause, "%s", why);
}

static int reject_target(const struct preparation *p)
{
    return fs_admin_fail(p->admin, EEXIST, "'%s/%s' already exists, and is no clone of '%s'", p->entry->name, p->request->target,
                         p->request->source.text);
}

/* ---- a source whose name was used again ---- */

/* For a repetition, which does not need the source. */
static int find_source_if_any(const struct preparation *p)
{
    int rc = pin_source_find(p->admin, p->entry, &p->request->source);

    p->request->is_source_gone = rc == ENOENT || rc == ENOTDIR;
    return p->request->is_source_gone ? 0 : rc;
}

/* Whether the name of the source now means something else than that state of that subvolume. */
static bool is_replaced(const struct preparation *p, uint64_t subvolume, uint64_t checkpoint)
{
    const struct pin_source *source = &p->request->source;

    if (p->request->is_source_gone)
        return false;
    return source->subvolume->id != subvolume || (source->has_pin && source->pin.checkpoint != checkpoint);
}

/* Releases up to 0.5.0 have stored only the name, but no source is younger than its clone. */
static bool is_target_outdated(const struct preparation *p)
{
    const struct pin_source *source = &p->request->source;
    const Fs__Subvolume *target = p->target;

    if (target->source != 0)
        return is_replaced(p, target->source, target->source_checkpoint);
    if (p->has_pin)
        return is_replaced(p, p->pin.subvolume, p->pin.checkpoint);
    if (p->request->is_source_gone || target->origin == FS__ORIGIN__ORIGIN_UNKNOWN)
        return false;
    return source->subvolume->id > target->id || (source->has_pin && source->pin.created_s > target->created_ms / 1000);
}

static int require_same_source(const struct preparation *p)
{
    int rc = find_source_if_any(p);

    if (rc != 0 || !is_target_outdated(p))
        return rc;
    return fs_admin_fail(p->admin, EEXIST, "'%s/%s' already exists, and is a clone of an earlier '%s'; remove it first",
                         p->entry->name, p->request->target, p->request->source.text);
}

/* A killed run may have left a pin, or the request for one. */
static int ensure_current_pin(struct preparation *p)
{
    int rc = p->has_pin ? find_source_if_any(p) : take_pin(p);

    if (rc != 0 || !is_replaced(p, p->pin.subvolume, p->pin.checkpoint))
        return rc;
    rc = fs_pin_drop(p->admin, &p->pin);
    if (rc != 0)
        return rc;
    return take_pin(p);
}

/* ---- the target ---- */

/* The size is checked again, because a live source may have grown before it was pinned.  The root has no permissions until the
 * copy is complete. */
static int create_target(struct preparation *p)
{
    const struct clone_request *r = p->request;
    Fs__Subvolume *source;
    Fs__Result *result;
    bool had_pin = p->has_pin;
    int rc = ensure_current_pin(p);

    if (rc == 0)
        rc = fs_pin_get_subvolume(p->admin, &p->pin, "", &source);
    if (rc == 0)
        rc = choose_quotas(p, source);
    if (rc == 0 && had_pin)
        rc = check_room(p, source);
    if (rc != 0)
        return rc;
    Fs__CreateSubvolume *create =
        FS_MESSAGE(CreateSubvolume, create_subvolume, .name = (char *)r->target, .origin = p->origin, .quota_bytes = r->quota_bytes,
                   .quota_files = r->quota_files, .source = p->pin.subvolume, .source_checkpoint = p->pin.checkpoint);

    create->collection = choose_collection(r, source);
    rc = fs_admin_call(p->admin, p->entry, FS_CALL(CREATE_SUBVOLUME, create_subvolume, create), &result);
    if (rc == 0)
        p->target = result->subvolumes[0];
    return rc == EEXIST ? reject_target(p) : rc;
}

static int find_or_create_target(struct preparation *p)
{
    int rc = fs_admin_get_subvolume(p->admin, p->entry, p->request->target, &p->target);
    bool is_repeated = rc == 0;

    if (rc == ENOENT) {
        rc = create_target(p);
        if (outcome_is_rejection(rc)) /* after any other error, the subvolume may exist */
            return give_up(p, rc);
    }
    if (rc == 0 && p->target->origin != p->origin && p->target->origin != FS__ORIGIN__ORIGIN_UNKNOWN)
        return give_up(p, reject_target(p));
    return is_repeated ? require_same_source(p) : rc;
}

int clone_prepare(struct fs_admin *a, const Fs__Entry *entry, struct clone_request *request, Fs__Subvolume **out)
{
    struct preparation p = {.admin = a, .entry = entry, .request = request, .origin = clone_origin(request->source.text)};
    uint64_t writer;
    int rc = clone_pin_find(a, entry, request->target, p.origin, &p.pin);

    p.has_pin = rc == 0;
    if (rc == 0 || rc == ENOENT)
        rc = find_or_create_target(&p);
    if (rc != 0)
        return rc;
    *out = p.target;
    rc = clone_mark_ensure(a, entry, p.target, p.has_pin, &writer);
    if (rc != ENODATA)
        return rc;
    return p.has_pin ? 0 : EALREADY;
}
