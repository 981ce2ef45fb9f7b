/* Deletes stray roots, drops the pins of clones that do not exist, and finishes interrupted removals.
 *
 * Every register is read after the scan.  A needle of the scan that the register has passed can therefore never be committed. */
#include "cli/journal/cleanup.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/journal/log_scan.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define ABANDONED_S 86400u /* `dfs nbd create` and `clone` give up long before */

struct cleanup {
    struct journal_admin *admin;
    const char *tool, *masters;
    bool force;
    struct log_scan scan;
    uint64_t deleted, postponed;
    int status;
};

static bool is_abandoned(struct cleanup *c, uint64_t since_s)
{
    bool yes = c->force || (clock_wall_s() > since_s && clock_wall_s() - since_s >= ABANDONED_S);

    c->postponed += !yes;
    return yes;
}

static void note_failure(struct cleanup *c, const char *name, uint64_t id)
{
    c->status = tool_complain(c->tool, "cannot clean up %s: %s", journal_label(name, id).text, c->admin->error);
}

static int discard(struct cleanup *c, const struct fid *fid)
{
    int rc = needle_discard(c->admin, fid);

    c->deleted += rc == 0;
    return rc;
}

/* Makes the masters reject the creation of this journal, in case its command is still running.  DFS_ESTALE: it has been created.
 * The call cannot remove a register, because none has a holder in epoch 0. */
static int fence_creation(struct cleanup *c, uint64_t id)
{
    struct register_call call = {.op = REGISTER_REMOVE, .reg = {.id = id, .holder = c->admin->client.holder}};

    return journal_admin_call(c->admin, &call);
}

/* ---- stray needles ---- */

static bool is_stray(const struct found_needle *n, const struct root_read *read)
{
    const struct journal_root *root = &read->root;

    if (fid_equal(&n->fid, &read->reg.root) || fid_equal(&n->fid, &root->pin_table))
        return false;
    for (uint32_t i = 0; i < root->lists.count; i++)
        if (fid_equal(&n->fid, &root->lists.v[i].fid))
            return false;
    if (n->header.epoch != root->epoch)
        return n->header.epoch < root->epoch;
    return read->reg.holder == 0 || (n->header.kind == JOURNAL_ROOT && n->header.number <= root->version);
}

/* The highest root goes last, so that a rebuild never finds a lower one instead. */
static int discard_all(struct cleanup *c, const struct found_journal *found)
{
    int rc = 0;

    for (size_t i = found->count; i-- > 0 && rc == 0;)
        rc = discard(c, &found->needles[i].fid);
    return rc;
}

/* A journal without a register was removed, or is being created, or is unknown to the masters because a rebuild has missed it. */
static int clean_unregistered(struct cleanup *c, const struct found_journal *found)
{
    struct journal_root root;

    if (found->root_count == 0) /* its root may be on a server that the masters do not know */
        return c->force ? discard_all(c, found) : 0;
    int rc = found_root_read(c->admin, &found->needles[0].fid, &root);
    if (rc == DFS_ESTALE || (rc == 0 && root.is_removed && root.pins.count == 0)) {
        rc = discard_all(c, found);
    } else if (rc == 0 && root.version != 0) {
        c->status = tool_complain(c->tool, "the masters do not know %s. Stop the gateways, and run: %s",
                                  journal_label(root.name, root.id).text,
                                  advice_command("dfs journal rebuild -master %s", c->masters).text);
    } else if (rc == 0 && is_abandoned(c, found->needles[0].written_s)) {
        rc = fence_creation(c, found->id);
        if (rc == DFS_ESTALE)
            rc = 0;
        else if (rc == 0 && (rc = discard(c, &root.manifest.fid)) == 0)
            rc = discard_all(c, found);
    }
    journal_root_release(&root);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static void clean_needles(struct cleanup *c, const struct found_journal *found)
{
    struct root_read read = {.id = found->id};
    int rc = journal_admin_read(c->admin, &read);

    if (rc == DFS_ENOTFOUND && read.reg.id == 0)
        rc = c->scan.incomplete[0] == '\0' ? clean_unregistered(c, found) : 0;
    for (size_t i = 0; i < found->count && rc == 0 && read.reg.id != 0; i++)
        if (is_stray(&found->needles[i], &read))
            rc = discard(c, &found->needles[i].fid);
    if (rc != 0)
        note_failure(c, read.reg.name, found->id);
    root_read_release(&read);
}

/* ---- pins and removals ---- */

/* Sets *found if a clone's parent has no register.  Nothing then tells through which pins that clone inherits older blocks. */
static int find_orphan(struct cleanup *c, bool *found)
{
    struct journal_register *regs;
    uint32_t count;
    int rc = journal_admin_list(c->admin, &regs, &count);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count && rc == 0 && !*found; i++) {
        struct root_read read = {.id = regs[i].id};
        struct register_call parent;

        rc = journal_admin_read(c->admin, &read);
        if (rc == 0 && read.root.parent_id != 0 && (!read.root.is_removed || read.root.pins.count > 0)) {
            rc = journal_admin_get(c->admin, read.root.parent_id, NULL, &parent);
            *found = rc == DFS_ENOTFOUND;
        }
        if (*found)
            printf("Kept a pin for a clone that does not exist, because %s has lost its parent and may need that pin.\n",
                   journal_label(regs[i].name, regs[i].id).text);
        root_read_release(&read);
        rc = rc == DFS_ENOTFOUND ? 0 : rc;
    }
    free(regs);
    return rc;
}

/* A clone that a rebuild has missed has no register but still a root, and keeps its pin. */
static int clean_clone_pin(struct cleanup *c, const struct journal_register *parent, const struct journal_pin *pin,
                           uint64_t clone_id)
{
    struct found_journal found = log_scan_find(&c->scan, clone_id);
    struct register_call call;
    bool has_orphan = false;
    int rc = journal_admin_get(c->admin, clone_id, NULL, &call);

    if (rc != DFS_ENOTFOUND)
        return rc;
    if (c->scan.incomplete[0] != '\0' || (found.root_count > 0 && needle_probe(c->admin, &found.needles[0].fid) != DFS_ENOTFOUND) ||
        !is_abandoned(c, pin->created_s))
        return 0;
    if ((rc = find_orphan(c, &has_orphan)) != 0 || has_orphan)
        return rc;
    if ((rc = fence_creation(c, clone_id)) != 0)
        return rc == DFS_ESTALE ? 0 : rc;
    rc = journal_admin_unpin(c->admin, parent->id, pin->name);
    if (rc != 0)
        return rc;
    printf("Dropped a pin of %s for a clone that does not exist.\n", journal_label(parent->name, parent->id).text);
    /* The masters forget the fence after many other removals.  `dfs nbd clone` therefore looks for the pin after it has created
     * the register, so that one of the two commands still notices the other. */
    if (journal_admin_get(c->admin, clone_id, NULL, &call) == 0 && call.reg.name[0] != '\0')
        c->status = tool_complain(c->tool, "disk '%s' was just created with that pin and will lose data: clone it again",
                                  call.reg.name);
    return 0;
}

static void clean_journal(struct cleanup *c, const struct journal_register *reg)
{
    struct root_read read = {.id = reg->id};
    int rc = journal_admin_read(c->admin, &read);
    uint64_t clone_id;

    for (uint32_t i = 0; i < read.root.pins.count && rc == 0; i++)
        if (clone_pin_parse(read.root.pins.v[i].name, &clone_id))
            rc = clean_clone_pin(c, reg, &read.root.pins.v[i], clone_id);
    if (rc == 0 && read.root.is_removed)
        rc = journal_admin_finish_removal(c->admin, reg->id);
    if (rc == 0 && read.root.is_removed && read.root.pins.count == 0)
        printf("Finished the removal of disk '%s'.\n", read.root.name);
    if (rc != 0 && rc != DFS_ENOTFOUND && rc != DFS_EBUSY && rc != DFS_ESTALE) /* the last two: another process is at it */
        note_failure(c, reg->name, reg->id);
    root_read_release(&read);
}

static int clean_all(struct cleanup *c, const char *collection)
{
    struct journal_register *regs;
    uint32_t count;

    if (log_scan_run(c->masters, collection, &c->scan) != 0)
        return tool_complain(c->tool, "%s", c->scan.incomplete);
    if (c->scan.has_newer)
        return tool_complain(c->tool, "nothing is cleaned up, because a newer release of dfs has written to '%s'", collection);
    if (c->scan.incomplete[0] != '\0')
        c->status = tool_complain(c->tool, "the cleanup is incomplete: %s", c->scan.incomplete);
    for (struct found_journal found = {0}; log_scan_next(&c->scan, &found);)
        clean_needles(c, &found);
    if (journal_admin_list(c->admin, &regs, &count) != 0)
        return tool_complain(c->tool, "%s", c->admin->error);
    for (uint32_t i = 0; i < count; i++)
        clean_journal(c, &regs[i]);
    free(regs);
    if (c->status == 0 && journal_admin_finish_removals(c->admin) != 0)
        return tool_complain(c->tool, "cannot remove an unfinished import: %s", c->admin->error);
    return c->status;
}

int journal_cleanup(struct journal_admin *a, const char *tool, const char *masters, bool force)
{
    struct cleanup c = {.admin = a, .tool = tool, .masters = masters, .force = force};
    struct journal_collections collections;

    if (journal_collections_get(a, &collections) != 0)
        return tool_complain(tool, "%s", a->error);
    int status = collections.log[0] != '\0' ? clean_all(&c, collections.log) : 0;
    if (c.deleted > 0)
        printf("Deleted %s.\n", phrase_count(c.deleted, "superseded root or table", "superseded roots and tables").text);
    if (c.postponed > 0)
        puts("A `dfs nbd create` or `clone` is running or was interrupted. What it leaves is cleaned up after a day, or by "
             "`dfs journal check -force`.");
    log_scan_release(&c.scan);
    return status;
}
