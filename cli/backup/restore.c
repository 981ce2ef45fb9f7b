/* The masters' part of `dfs restore`: turns the saved journals into roots in the restored log volumes, and gives the new master
 * their registers, the list of all volumes, and the policies.  Roots and their ids follow from the backup alone, so the parts of a
 * restore that is split over several machines agree. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/backup/backup_pins.h"
#include "cli/backup/saved_policies.h"
#include "cli/journal/journal_tool.h"
#include "cli/journal/new_roots.h"
#include "cli/machine/machine_start.h"
#include "cli/undo/since.h"
#include "gateway/journal/generation.h"
#include "master/restore/seed.h"
#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/auth/allowlist.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "volume/backup/backup_reader.h"

#define TOOL     "restore"
#define LOG_NAME "dfs-log" /* the data collection has the same suffix (master/policy/collection_names.h) */

struct journal_restore {
    const struct saved_hooks *hooks;
    struct restore_source *source;
    bool has_time; /* -at has chosen the point, so later ones may know of revocations */
    struct saved_journals saved;
    struct key_runs garbage;
    struct restore_needle *needles; /* the new roots and tables; their keys follow the backup's highest */
    size_t count, cap;
    struct fsm state; /* of the new master */
    struct journal_counts counts;
};

/* ---- the journals ---- */

static int probe_backup(void *restore, const struct journal_root *, const struct fid_list *needles, bool *is_whole)
{
    const struct journal_restore *r = restore;
    int rc = 0;

    for (size_t i = 0; i < needles->count && rc == 0; i++)
        rc = restore_source_find(r->source, &needles->v[i]);
    *is_whole = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* The first of the log volumes with the most replicas, or NULL. */
static const struct restore_volume *volume_for_roots(const struct journal_restore *r)
{
    const struct restore_volume *best = NULL;

    for (const struct restore_volume *v = r->source->volumes; v < r->source->volumes + r->source->count; v++)
        if (!v->is_lost && strcmp(v->collection, r->saved.collection) == 0 &&
            (best == NULL || replica_placement_copies(v->placement) > replica_placement_copies(best->placement)))
            best = v;
    return best;
}

/* The content has the cookies of other needles, so a checksum of it is as hard to guess as a random cookie. */
static int add_needle(void *restore, const struct journal_root *, struct bytes *content, struct fid *out)
{
    struct journal_restore *r = restore;

    if (!ARRAY_RESERVE(r->needles, r->cap, r->count + 1)) {
        needle_bytes_free(content);
        return DFS_ENOMEM;
    }
    *out = (struct fid){.volume_id = volume_for_roots(r)->id,
                        .key = r->source->key_ceiling + 1 + r->count,
                        .cookie = crc32c(0, content->p, content->n)};
    r->needles[r->count++] = (struct restore_needle){*out, *content};
    *content = BYTES_NONE;
    return 0;
}

/* No restored journal uses anything that the original cluster had in the log collection, and a rebuild must not find its roots. */
static bool is_obsolete(struct bytes start)
{
    struct journal_header header;

    return saved_journals_recognize(start) ||
           (journal_header_peek(start, &header) == 0 && header.kind != JOURNAL_BLOB && header.kind != JOURNAL_MANIFEST);
}

static uint64_t end_of_run(const struct saved_journals *s, const char *pin_name)
{
    const struct journal_pin *pin;
    uint64_t end_s = 0;

    for (uint32_t i = 0; i < s->count; i++)
        if ((pin = journal_pins_find(&s->roots[i].pins, pin_name)) != NULL)
            end_s = max_u64(end_s, pin->created_s);
    return end_s;
}

/* Release 0.7.0 has not marked the earlier states.  But a run without recovery points pins all journals under one new name. */
static void mark_by_names(const struct saved_journals *s)
{
    const struct journal_pin *newest = NULL;
    struct journal_pin *pin;

    for (uint32_t i = 0; i < s->count; i++)
        if ((pin = backup_pin_of_state(&s->roots[i])) != NULL && (newest == NULL || pin->created_s > newest->created_s))
            newest = pin;
    for (const struct journal_root *root = s->roots; root < s->roots + s->count && newest != NULL; root++)
        for (pin = root->pins.v; pin < root->pins.v + root->pins.count; pin++)
            if (backup_pin_owner(pin) != NULL && pin->tag == 0 && pin->created_s < newest->created_s &&
                strcmp(pin->name, newest->name) != 0)
                pin->tag = end_of_run(s, pin->name);
}

static int name_outdated_tenants(const struct journal_restore *r)
{
    int rc = 0;

    if (r->source->may_lack_needles && !r->source->has_point)
        mark_by_names(&r->saved);
    for (const struct journal_root *root = r->saved.roots; root < r->saved.roots + r->saved.count && rc == 0; root++) {
        const struct journal_pin *pin = backup_pin_of_state(root);

        if (pin == NULL || pin->tag == 0 || root->is_removed)
            continue;
        if (journal_kind_is_map(root->kind))
            rc = r->hooks->name_tenants(r->hooks->earlier, r->source, root, pin);
        else
            tool_complain(TOOL, "warning: the last backup could not save nbd://%s, so it is restored as it was at %s", root->name,
                          phrase_time(pin->tag).text);
    }
    return rc;
}

static int limit_access(struct journal_restore *r, struct journal_root *root, const struct needle_access *access)
{
    int rc = root->kind == JOURNAL_KIND_MAP ? r->hooks->limit_access(r->hooks->earlier, r->source, root, access) : 0;

    if (rc != 0)
        tool_complain(TOOL, "warning: %s is damaged, so its file buckets stay bound, and may publish files of another time",
                      journal_label(root->name, root->id).text);
    return rc;
}

/* What the cluster had lost may still be in the backup, so only the backup can tell whether the journal is whole.  An operator who
 * accepts the loss gets the newest state. */
static void settle_damage(struct journal_restore *r, struct journal_root *root, const struct needle_access *access)
{
    struct journal_label label = journal_label(root->name, root->id);
    const char *loss = restore_accepts_loss(r->source, LOSS_INCOMPLETE) ? LOSS_INCOMPLETE : root->name;
    bool is_checked = r->source->may_lack_needles && loss == root->name;

    if (restore_source_find(r->source, &root->manifest.fid) != 0) {
        restore_note_loss(r->source, root->name, "%s cannot be opened, because the backup lacks its checkpoint in volume %u",
                          label.text, root->manifest.fid.volume_id);
        return;
    }
    int rc = is_checked ? r->hooks->check(r->source, root) : 0;
    bool is_rolled_back = false;

    if (rc == DFS_ENOTFOUND && journal_kind_is_map(root->kind) && !restore_accepts_loss(r->source, loss)) {
        rc = r->hooks->roll_back_tenants(r->hooks->earlier, r->source, root, access);
        is_rolled_back = rc == 0;
    }
    int limited = is_rolled_back ? 0 : limit_access(r, root, access);

    if (rc == 0 && loss == root->name)
        rc = limited;
    if (rc == DFS_ENOTFOUND && backup_pins_have_earlier(root))
        restore_note_loss(r->source, loss,
                          "%s is damaged, because the backup lacks the newest data of some tenants. Once the new cluster runs, "
                          "`dfs restore BACKUP ADDRESS -overwrite` restores each of them as it was when it was last whole",
                          label.text);
    else if (rc == DFS_ENOTFOUND)
        restore_note_loss(r->source, loss, "%s is damaged, because the backup lacks some of its data", label.text);
    else if (rc != 0)
        restore_note_loss(r->source, loss, "%s cannot be read from the backup: %s", label.text, dfs_err_text(rc));
}

/* What becomes of a file system decides about the buckets that serve it, and what becomes of those about the rights of keys. */
static unsigned turn_of(const struct journal_root *root)
{
    return root->kind == JOURNAL_KIND_FS ? 0 : strcmp(root->name, S3_FIRST_PARTITION) != 0 ? 1 : 2;
}

static void settle_all(struct journal_restore *r)
{
    const struct needle_access access = {r, probe_backup, add_needle};

    for (unsigned turn = 0; turn <= 2; turn++)
        for (struct journal_root *root = r->saved.roots; root < r->saved.roots + r->saved.count; root++)
            if (!root->is_removed && turn_of(root) == turn)
                settle_damage(r, root, &access);
    for (struct journal_root *root = r->saved.roots; root < r->saved.roots + r->saved.count && r->has_time; root++)
        if (!root->is_removed && journal_kind_is_map(root->kind))
            r->hooks->apply_revocations(r->source, root, &access);
}

static int register_root(struct journal_restore *r, struct journal_root *root)
{
    const struct needle_access access = {r, probe_backup, add_needle};
    struct fsm_journals *registers = &r->state.journals;
    struct fsm_journal journal = {0};
    int rc = new_root_restore(&r->saved, root, &access);

    root->epoch = journal_next_generation(root->epoch);
    if (rc == 0)
        rc = new_root_store(root, true, &access, &journal.reg);
    journal.reg.limit = root->limit;
    if (journal_kind_is_map(root->kind))
        memcpy(root->kind == JOURNAL_KIND_FS ? registers->fs_collection : registers->s3_collection, root->content_collection,
               JOURNAL_NAME_MAX);
    if (!root->is_removed)
        journal_counts_add(&r->counts, root->kind);
    return rc != 0 ? rc : fsm_journals_restore(registers, &journal);
}

static int register_all(struct journal_restore *r)
{
    struct fsm_journals *registers = &r->state.journals;
    int rc = strncmp(r->saved.collection, LOG_NAME, strlen(LOG_NAME)) == 0 ? 0 : DFS_ECORRUPT;

    memcpy(registers->log_collection, r->saved.collection, sizeof registers->log_collection);
    snprintf(registers->data_collection, sizeof registers->data_collection, "dfs-data%.100s",
             r->saved.collection + strlen(LOG_NAME));
    for (const struct journal_root *root = r->saved.roots; root < r->saved.roots + r->saved.count; root++)
        if (!root->is_removed && saved_journals_lack_parent(&r->saved, root))
            restore_note_loss(r->source, root->name, "%s and its clones are not restored, because the backup lacks its parent",
                              journal_label(root->name, root->id).text);
    new_roots_drop_orphans(&r->saved, true);
    new_roots_make_names_unique(&r->saved);
    if (rc == 0)
        rc = name_outdated_tenants(r);
    if (rc == 0)
        settle_all(r);
    if (rc == 0) /* only now, because the state of an earlier point revives needles that no pin keeps */
        rc = saved_journals_list_garbage(&r->saved, false, &r->garbage);
    for (uint32_t i = 0; i < r->saved.count && rc == 0; i++)
        rc = register_root(r, &r->saved.roots[i]);
    return rc;
}

static void lose_journals(struct restore_source *source, const char *why)
{
    restore_note_loss(source, LOSS_JOURNALS,
                      "cannot use %s: %s. Virtual disks, S3 buckets and file systems are lost, unless `dfs journal rebuild` finds "
                      "them later, and may be damaged if they were in use during the backup",
                      source->has_point ? "the journals of this recovery point" : SAVED_JOURNALS_NAME, why);
}

/* A user's collection may have one of the two names, so only a pair counts. */
static bool has_journal_volumes(const struct restore_source *source)
{
    const struct restore_volume *end = source->volumes + source->count;
    char data_collection[JOURNAL_NAME_MAX];

    for (const struct restore_volume *log = source->volumes; log < end; log++) {
        if (strncmp(log->collection, LOG_NAME, strlen(LOG_NAME)) != 0)
            continue;
        snprintf(data_collection, sizeof data_collection, "dfs-data%.100s", log->collection + strlen(LOG_NAME));
        for (const struct restore_volume *v = source->volumes; v < end; v++)
            if (collection_has_base(v->collection, data_collection))
                return true;
    }
    return false;
}

static int on_prepare(void *restore, struct restore_source *source, struct restore_changes *changes)
{
    struct journal_restore *r = restore;
    int rc = saved_journals_load(source, &r->saved);

    r->source = source;
    if (rc == DFS_ENOTFOUND && !source->has_point && has_journal_volumes(source))
        lose_journals(source, "it is missing, although the backup has volumes of journals");
    if (rc == DFS_ENOTFOUND)
        return 0;
    if (rc == DFS_ECORRUPT || (rc == 0 && r->saved.count > 0 && volume_for_roots(r) == NULL)) {
        lose_journals(source, rc == 0 ? "the backup has no volume of the log collection" : dfs_err_text(rc));
        return 0;
    }
    if (rc == 0)
        rc = register_all(r);
    if (rc != 0)
        return tool_complain(TOOL, "cannot use the journals of '%s': %s", source->dir, dfs_err_text(rc));
    *changes = (struct restore_changes){.collection = r->saved.collection,
                                        .is_obsolete = is_obsolete,
                                        .added = r->needles,
                                        .added_count = r->count,
                                        .garbage = &r->garbage,
                                        .has_s3 = r->counts.s3_partitions > 0,
                                        .has_fs = r->counts.fs_partitions > 0};
    return 0;
}

/* ---- the master ---- */

/* A value that this release does not know leaves the default. */
static void take_settings(const struct restore_source *saved, struct fsm *state)
{
    if (saved->min_replicas <= MIN_REPLICAS_ONE)
        state->min_replicas = (enum min_replicas)saved->min_replicas;
    if (saved->balance_mode <= BALANCE_MODE_OFF)
        state->balance.mode = (enum balance_mode)saved->balance_mode;
    if (saved->has_auto_replication) /* it chooses again, because the new servers may be fewer or in other racks */
        state->replication.stage = REPLICATION_PENDING;
}

/* A list that the backup could not save admits only loopback, so that a restore opens nothing. */
static int take_allowlist(const struct restore_source *source, struct fsm *state)
{
    const char *saved = backup_saved_allowlist(source);

    if (saved[0] == '\0')
        return 0;
    if (allowlist_check(bytes_str(saved)) <= 0) {
        tool_complain(TOOL, "warning: the cluster's allowlist was too long for the backup, or was withheld from it, so only "
                            "loopback is admitted. Set whiteList under [master] again");
        saved = "127.0.0.1";
    }
    state->allowlist = strdup(saved);
    return state->allowlist != NULL ? 0 : DFS_ENOMEM;
}

static int on_seed(void *restore, const struct restore_source *source, const char *master_dir)
{
    struct journal_restore *r = restore;
    struct fsm *state = &r->state;
    int rc = saved_policies_load(source, state);

    if (rc == 0 && r->has_time)
        saved_policies_drop_removed_keys(source, state);
    state->ids = (struct fsm_ids){.key_high_water = source->key_ceiling + r->count, .max_volume_id = source->max_volume_id};
    take_settings(source, state);
    snprintf(state->ids.cluster_id, sizeof state->ids.cluster_id, "%s", source->cluster_id);
    for (const struct restore_volume *v = source->volumes; v < source->volumes + source->count && rc == 0; v++) {
        state->ids.max_volume_id = (uint32_t)max_u64(state->ids.max_volume_id, v->id);
        if (!v->expires_soon && !v->is_written_off)
            rc = seed_add_volume(state, v->id, v->collection, replica_placement_to_byte(v->placement));
    }
    for (size_t i = 0; i < source->missing_count && rc == 0; i++)
        rc = seed_add_volume(state, source->missing[i], "", 0);
    if (rc == 0)
        rc = take_allowlist(source, state);
    if (rc == 0)
        rc = seed_write(master_dir, state);
    if (rc == 0)
        rc = machine_keep_authority(master_dir);
    if (rc == 0)
        puts("Unless keys are configured, the restored master generates a new cluster key when it starts. Start the other nodes "
             "with "
             "the same -master.peers, or join them with a token from `dfs token new`.");
    if (rc == 0 && state->allowlist != NULL)
        printf("The restored cluster has the allowlist %s, unless its masters set whiteList.\n", state->allowlist);
    if (rc == 0 && journal_counts_sum(r->counts) > 0)
        printf("The restored master has %s.\n", journal_phrase(r->counts).text);
    if (rc == 0 && r->counts.s3_partitions > 0)
        puts("It sends no S3 events until you run `dfs s3 target resume`. Do that unless this is a test.");
    if (rc == 0 && state->policies.count > 0)
        printf("The restored master has the policies of %s. A collection accepts new blobs once the cluster has the servers and "
               "disks that its policy asks for.\n",
               phrase_count(state->policies.count, "collection", "collections").text);
    if (rc == 0 && state->disk_keys.count > 0)
        printf("The restored master has %s for disks. Use `dfs nbd key rm` again for those that were removed after the backup.\n",
               phrase_count(state->disk_keys.count, "key", "keys").text);
    return rc;
}

struct dir_owner restore_owner_of_state(const char *dir)
{
    struct dir_owner owner;

    owner.is_used = seed_dir_is_used(dir, owner.cluster_id);
    return owner;
}

/* ---- the command ---- */

/* Sets o->at_s.  Returns what is wrong with the command line, or NULL. */
static const char *check_options(struct file_tool_options *o, int argc)
{
    time_t at = 0;

    if (o->at[0] != '\0' && since_parse(o->at, (time_t)clock_wall_s(), &at) != 0)
        return "-at " SINCE_FORMS;
    if (o->in_place && o->at[0] != '\0')
        return "-inPlace takes the newest recovery point and removes all others: use -at with -dir";
    if (o->in_place && (argc != 1 || o->dirs[0] != '\0' || o->volumes[0] != '\0'))
        return "with -inPlace, specify the backup directory, and neither -dir nor -volumes";
    if (!o->in_place && (argc != 1 || o->dirs[strspn(o->dirs, ",")] == '\0'))
        return "specify the backup directory, and the new data directories with -dir, or -collection or addresses such as "
               "s3://photos to restore into the running cluster; -list shows what the backup has";
    o->at_s = o->at[0] != '\0' ? max_u64((uint64_t)at, 1) : 0;
    return NULL;
}

int tool_restore(const struct file_tool_options *o, const struct saved_hooks *saved, int argc, char **argv)
{
    struct journal_restore r = {.hooks = saved, .has_time = o->at[0] != '\0'};
    const struct restore_hooks hooks = {
        .arg = &r, .prepare = on_prepare, .seed = on_seed, .owner_of_state = restore_owner_of_state};
    struct file_tool_options options = *o;
    const char *mistake = check_options(&options, argc);
    int status;

    if (mistake != NULL) {
        restore_mark_failed(o, &hooks);
        return tool_usage(TOOL, mistake);
    }
    if (o->in_place)
        status = promote_main(&options, &hooks, argv[0]);
    else
        status = restore_main(&options, &hooks, argv[0]);
    for (size_t i = 0; i < r.count; i++)
        needle_bytes_free(&r.needles[i].content);
    free(r.garbage.v);
    free(r.needles);
    fsm_release(&r.state);
    saved_journals_release(&r.saved);
    return status;
}
