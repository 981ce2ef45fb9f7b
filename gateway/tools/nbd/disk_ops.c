/* Puts the operations of journal_admin.h together. */
#include "gateway/tools/nbd/disk_ops.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/nbd/disk_names.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

/* For the id of a journal and the tag of a pin; the masters store numbers below 2^62. */
static uint64_t random_id(void)
{
    return (rand_u64() >> 3) + 1;
}

int disk_create_journal(struct journal_admin *a, struct journal_create *create, int encoded)
{
    int rc = encoded == 0 ? journal_admin_create(a, create) : journal_admin_fail(a, encoded, "%s", dfs_err_text(encoded));

    free((void *)create->manifest.p);
    if (rc == DFS_EEXIST)
        return journal_admin_fail(a, rc, "the disk '%s' already exists", create->name);
    if (rc == DFS_ESTALE)
        journal_admin_fail(a, rc, "`dfs journal check` or `dfs nbd rm` has cancelled this command; run it again");
    return rc == 0 ? 0 : journal_admin_fail(a, rc, "cannot create '%s': %s", create->name, a->error);
}

/* ---- snapshots ---- */

int disk_read_pin(struct journal_admin *a, uint64_t id, const char *name, struct journal_pin *out)
{
    struct root_read r = {.id = id};
    int rc = journal_admin_read(a, &r);
    const struct journal_pin *pin = rc == 0 ? journal_pins_find(&r.root.pins, name) : NULL;

    if (pin != NULL)
        *out = *pin;
    root_read_release(&r);
    return rc == 0 && pin == NULL ? DFS_ENOTFOUND : rc;
}

int disk_take_snapshot(struct journal_admin *a, uint64_t id, const char *name, struct journal_pin *out)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_PIN, .value = random_id()};

    snprintf(request.name, sizeof request.name, "%s", name);
    int rc = journal_admin_apply(a, id, &request);

    if (rc == 0)
        rc = disk_read_pin(a, id, name, out);
    return rc == 0 && out->tag != request.value ? DFS_EEXIST : rc;
}

int disk_drop_snapshot(struct journal_admin *a, uint64_t id, const struct journal_pin *pin)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_UNPIN, .value = pin->tag};

    memcpy(request.name, pin->name, sizeof request.name);
    return journal_admin_apply(a, id, &request);
}

/* ---- clones ---- */

static int cannot_clone(struct journal_admin *a, const struct disk_clone *clone, int rc)
{
    if (rc == DFS_ENOTFOUND)
        return journal_admin_fail(a, rc, "there is no %s '%s'", clone->snapshot != NULL ? "snapshot" : "disk", clone->source);
    return journal_admin_fail(a, rc, "cannot clone '%s': %s", clone->source, a->error);
}

/* Reads the manifest through the clone's own pin, because the snapshot may have been replaced since it was copied. */
static int create_from_pin(struct journal_admin *a, const struct disk_clone *clone, struct journal_create *create)
{
    struct root_read r = {.id = create->parent_id, .wants_manifest = true, .pin = create->parent_pin};
    int rc = journal_admin_read(a, &r);

    if (rc == 0) {
        const struct journal_pin *pin = journal_pins_find(&r.root.pins, create->parent_pin);

        CHECK(pin != NULL);
        create->usage = (struct journal_usage){.size_bytes = pin->size_bytes, .live_bytes = pin->live_bytes};
        create->replication = clone->replication[0] != '\0' ? clone->replication : r.root.replication;
        create->collection = clone->collection[0] != '\0' ? clone->collection : r.root.collection;
        rc = disk_create_journal(a, create, vdisk_manifest_clone(r.manifest, &create->manifest));
        create->replication = NULL;
        create->collection = NULL;
    } else {
        cannot_clone(a, clone, rc);
    }
    root_read_release(&r);
    return rc;
}

/* The clone's pin is set before the clone exists.  If the process is killed in between, `dfs journal check` drops the pin a day
 * later.  Nothing may drop it sooner, because a pin without a clone looks the same while its command is still running. */
int disk_clone(struct journal_admin *a, struct disk_clone *clone)
{
    struct journal_request request = {.kind = clone->snapshot != NULL ? JOURNAL_REQUEST_COPY_PIN : JOURNAL_REQUEST_PIN};
    struct journal_create create = {.name = clone->name,
                                    .kind = JOURNAL_KIND_DISK,
                                    .id = random_id(),
                                    .parent_id = clone->parent_id,
                                    .parent_pin = request.name};
    struct journal_pin pin;

    clone_pin_format(create.id, request.name);
    if (clone->snapshot != NULL)
        snprintf(request.source, sizeof request.source, "%s", clone->snapshot);
    int rc = journal_admin_apply(a, create.parent_id, &request);

    if (rc != 0)
        return cannot_clone(a, clone, rc);
    rc = create_from_pin(a, clone, &create);
    if (rc != 0) {
        char why[sizeof a->error];

        memcpy(why, a->error, sizeof why);
        if (!create.may_exist)
            (void)journal_admin_unpin(a, create.parent_id, request.name);
        return journal_admin_fail(a, rc, "%s", why);
    }
    if (disk_read_pin(a, create.parent_id, request.name, &pin) == DFS_ENOTFOUND) { /* this process was suspended for that long */
        a->skips_trash = true;
        (void)journal_admin_remove(a, create.id, true);
        return journal_admin_fail(a, DFS_ESTALE, "cannot clone '%s': the clone's pin was dropped meanwhile", clone->source);
    }
    clone->id = create.id;
    return 0;
}
