/* Fills a prepared clone with the workers of a restore, and then removes its mark and its pin. */
#include "cli/restore/clone.h"

#include <stdio.h>

#include "cli/restore/clone_room.h"
#include "cli/restore/files.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define CONFIRM_MS  500u /* for so long, a worker relies on having seen its run's number in the mark */
#define TAKEOVER_MS (2 * CONFIRM_MS)

struct clone_run {
    struct restore_run run;
    struct clone_copy *copy;
    struct tree_copy tree;
    struct subvolume_pair roots;
    struct fs_pin pin;
    Fs__Counters source; /* as the pin has it */
    uint64_t writer;
};

/* The holder lets a command write even to a subvolume that is removed. */
static int confirm_target(struct fs_admin *a, const struct clone_run *c, Fs__Subvolume **out)
{
    Fs__Subvolume *target;
    uint64_t writer = 0;
    int rc = fs_admin_get_subvolume(a, &c->tree.target, c->copy->target, &target);

    if (rc == ENOENT || (rc == 0 && target->id != c->roots.target))
        return fs_admin_fail(a, ENOENT, "the clone was removed meanwhile");
    if (rc == 0)
        rc = clone_mark_get(a, &c->tree.target, target->id, &writer);
    if (rc == ENODATA || (rc == 0 && writer != c->writer))
        return fs_admin_fail(a, EBUSY, "another process has taken over the clone");
    if (rc == 0)
        *out = target;
    return rc;
}

static int before_call(struct worker *w)
{
    const struct clone_run *c = CONTAINER_OF(w->run, struct clone_run, run);
    uint64_t now_ms = clock_mono_ms();
    Fs__Subvolume *target;

    if (c->copy->is_cancelled)
        return worker_fail(w, "the copy was cancelled");
    if (now_ms < w->confirmed_until_ms)
        return 0;
    int rc = confirm_target(&w->cluster, c, &target);

    if (rc == 0)
        rc = clone_room_confirm(&w->cluster, &c->tree.target, &c->source, target, &c->copy->is_cancelled);
    if (rc == 0 && clock_mono_ms() >= now_ms + CONFIRM_MS) { /* another run may have begun during a wait for room */
        now_ms = clock_mono_ms();
        rc = confirm_target(&w->cluster, c, &target);
    }
    w->lacks_space = rc == ENOSPC;
    if (rc != 0)
        return worker_call_failed(w);
    w->confirmed_until_ms = now_ms + CONFIRM_MS;
    return 0;
}

static int open_source(struct fs_admin *a, struct clone_run *c)
{
    const struct fs_pin_text pin = fs_pin_format(&c->pin);
    struct root_read read = {.id = c->pin.journal_id, .wants_manifest = true, .pin = pin.text};
    int rc = journal_admin_read(&a->client.admin, &read);

    if (rc == 0) {
        rc = saved_map_open_pinned(&a->client.admin, read.manifest, &c->tree.source.rows);
        if (rc != 0)
            journal_admin_fail(&a->client.admin, rc, "cannot open the source: %s", dfs_err_text(rc));
    }
    root_read_release(&read);
    return rc;
}

static int require_complete_source(struct worker *w, const struct clone_run *c)
{
    struct row_key k;
    struct bytes key = row_of_key(&k, FS_ROW_XATTR, c->roots.source, BYTES_LIT(CLONE_MARK_XATTR));
    struct bytes unused;
    int rc = saved_map_get(c->tree.source.rows, key, &w->arena, &unused);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    worker_set_cause(w, "the source is a snapshot of an unfinished clone");
    return DFS_ECORRUPT;
}

/* Meanwhile the map of the source has the client of `a` to itself. */
static int run_workers(struct fs_admin *a, struct clone_run *c)
{
    struct worker w;
    int rc = worker_open(&w, &c->run, FS_SERVICE);

    if (rc == 0)
        rc = require_complete_source(&w, c);
    if (rc == 0)
        rc = files_copy_subvolume(&w, &c->tree, c->roots);
    worker_report(&w, rc);
    worker_close(&w);
    c->copy->files = c->run.restored;
    c->copy->bytes = c->run.bytes;
    if (c->run.error == 0)
        return 0;
    return fs_admin_fail(a, c->run.error == DFS_ECORRUPT ? EBADMSG : c->run.error, "%s", c->run.error_line);
}

static int await_room(struct fs_admin *a, struct clone_run *c)
{
    Fs__Subvolume *source, *target;
    int rc = confirm_target(a, c, &target);

    if (rc == 0)
        rc = fs_pin_get_subvolume(a, &c->pin, "", &source);
    if (rc != 0)
        return rc;
    c->source = *source->counters;
    return clone_room_await(a, &c->tree.target, &c->source, target, &c->copy->is_cancelled);
}

/* Returns ENOSPC with the present error line only once the subvolume is gone. */
static int give_space_back(struct fs_admin *a, const struct clone_run *c)
{
    char why[JOURNAL_ADMIN_ERROR_MAX];
    Fs__RemoveSubvolume *removal =
        FS_MESSAGE(RemoveSubvolume, remove_subvolume, .id = c->roots.target, .is_forced = true, .purges = true);
    Fs__Subvolume *target;

    memcpy(why, a->client.admin.error, sizeof why);
    int rc = confirm_target(a, c, &target);

    if (rc != 0)
        return rc;
    if (target->counters->clients != 0)
        return fs_admin_fail(a, EBUSY, "%s; it keeps its space, because it is mounted", why);
    rc = fs_admin_call(a, &c->tree.target, FS_CALL(REMOVE_SUBVOLUME, remove_subvolume, removal), NULL);
    if (rc != 0)
        return rc;
    return fs_admin_fail(a, ENOSPC, "%s; the partial copy was removed", why);
}

static int fill_target(struct fs_admin *a, struct clone_run *c, uint64_t last_writer)
{
    Fs__Subvolume *target;
    int rc = clone_mark_set(a, &c->tree.target, c->roots.target, c->writer);

    if (rc == ENOSPC) /* a full store takes no new mark, so the old one must show that no other run has begun */
        c->writer = last_writer;
    if (rc == 0 && !c->roots.is_empty)
        sync_wait_for(a->client.admin.sync, &(struct sync_wait){0}, TAKEOVER_MS);
    if (rc == 0)
        rc = await_room(a, c);
    if (rc == 0)
        rc = open_source(a, c);
    if (rc == 0)
        rc = run_workers(a, c);
    saved_map_close(c->tree.source.rows);
    if (rc == ENOSPC)
        return give_space_back(a, c);
    if (rc == 0 || rc == EBADMSG) { /* the source also looks corrupt once a removal or another run has dropped its pin */
        int target_rc = confirm_target(a, c, &target);

        if (target_rc != 0)
            return target_rc;
    }
    if (rc == 0)
        rc = clone_mark_remove(a, &c->tree.target, c->roots.target);
    return rc == ENODATA ? 0 : rc; /* another run has completed it */
}

/* The pin is read before the mark, because a run that finishes meanwhile removes them in the other order. */
static int complete(struct fs_admin *a, struct clone_run *c, const Fs__Subvolume *target)
{
    uint64_t last_writer;
    int rc = clone_pin_find(a, &c->tree.target, target->name, target->origin, &c->pin);
    bool has_pin = rc == 0;

    if (rc == 0 || rc == ENOENT)
        rc = clone_mark_ensure(a, &c->tree.target, target, has_pin, &last_writer);
    if (rc == ENODATA)
        return clone_pins_drop(a, &c->tree.target, target->name);
    if (rc != 0)
        return rc;
    if (!has_pin)
        return fs_admin_fail(a, ENOENT, "'%s' is an unfinished clone whose source is gone; remove it", c->run.address);
    c->roots = (struct subvolume_pair){.source = c->pin.subvolume, .target = target->id, .is_empty = last_writer == 0};
    rc = fill_target(a, c, last_writer);
    if (rc != 0)
        return rc;
    return clone_pins_drop(a, &c->tree.target, target->name);
}

int clone_copy_run(struct fs_admin *a, const Fs__Entry *entry, struct clone_copy *copy)
{
    char address[PIN_SOURCE_TEXT_MAX];
    const struct tool_options options = {
        .server = copy->options->server, .timeout_ms = copy->options->timeout_ms, .overwrite = true};
    struct clone_run c = {
        .run = {.options = &options,
                .address = address,
                .is_clone = true,
                .before_call = before_call,
                .lock = PTHREAD_MUTEX_INITIALIZER,
                .shown_ms = clock_mono_ms()},
        .copy = copy,
        .tree.target = *entry,
        .writer = rand_u64() | 1,
    };
    Fs__Subvolume *target;
    int rc = fs_admin_get_subvolume(a, entry, copy->target, &target);

    snprintf(address, sizeof address, "%s/%s", entry->name, copy->target);
    if (rc == 0)
        rc = complete(a, &c, target);
    pthread_mutex_destroy(&c.run.lock);
    return rc;
}
