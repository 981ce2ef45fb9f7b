/* Restores fs:// addresses in four jobs: the directories and the files with one name, then the files with several names, then
 * those that have not fitted in a quota before others had shrunk, and then the times of the directories. */
#include "cli/restore/files.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "cli/fs/fs_address.h"
#include "cli/fs/fs_commands.h"
#include "cli/fs/fs_placement.h"
#include "cli/restore/collection_choice.h"
#include "cli/restore/info_copy.h"
#include "cli/restore/kinds.h"
#include "cli/restore/omissions.h"
#include "cli/restore/quota_plan.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/text/ascii.h"

/* A directory of the target.  It does not change once it is in the list. */
struct directory {
    STAILQ_ENTRY(directory) link;
    uint64_t saved_id, id;
    uint64_t subvolume; /* in the target, or 0 */
    bool is_selected;   /* false: it only lies above the address */
    bool is_new;        /* so its names need no lookup */
    bool is_unfinished; /* it is to get its saved times */
    bool is_reported;   /* what is said about its S3 key covers its attributes */
    char address[];
};

/* A name that an inode of the backup is to have. */
struct name {
    uint64_t saved_id; /* first, for order_by_u64() */
    const struct directory *parent;
    char *text;
    struct info_state state; /* that the inode is to have; in the arena of the worker that restores it */

    /* What has the name now. */
    uint64_t present_id; /* 0: nothing */
    uint64_t present_bytes;
    uint32_t present_links;
    bool is_same, is_directory;
};

struct name_list {
    struct name *v; /* it owns their texts */
    size_t count, cap;
};

struct tree_restore {
    struct tree_copy copy;
    struct fs_address from, to;

    pthread_mutex_t lock; /* for the growth of the two lists */
    STAILQ_HEAD(, directory) directories;
    struct name_list postponed; /* for the next job */
    struct quota_plan quotas;

    /* The position of the present job. */
    struct directory *visited;
    struct saved_scan entries; /* of that directory */
    bool has_entries;
    struct name_list names; /* that the job before it has postponed */
    size_t next_name;
    bool is_last_chance; /* for those */
};

static bool ends_with_slash(const char *address)
{
    return address[0] != '\0' && address[strlen(address) - 1] == '/';
}

/* As for cp, the source keeps its name in a target that ends with a slash. */
static const char *append_name(const struct fs_address *from, struct fs_address *to)
{
    const char *name = basename(from->path);
    size_t used = strlen(to->path);

    if (used + 1 + strlen(name) > FS_TARGET_MAX)
        return "a path has at most 4,095 bytes";
    snprintf(to->path + used, sizeof to->path - used, "/%s", name);
    return NULL;
}

static const char *parse(const char *address, const struct tool_options *o, struct fs_address *from, struct fs_address *to)
{
    const char *why = fs_address_parse(address, from);

    if (why == NULL)
        why = fs_address_parse(o->restore_to[0] != '\0' ? o->restore_to : address, to);
    if (why != NULL)
        return why;
    if (to->path[0] == '\0')
        memcpy(to->path, from->path, sizeof to->path);
    else if (ends_with_slash(o->restore_to) && !ends_with_slash(address) && from->path[0] != '\0')
        return append_name(from, to);
    return NULL;
}

static const char *check(const char *address, const struct tool_options *o)
{
    struct fs_address from, to;

    return parse(address, o, &from, &to);
}

static struct place place_of(const struct name *n)
{
    return (struct place){.directory = n->parent->id, .name = bytes_str(n->text), .is_free = n->present_id == 0, .state = n->state};
}

static bool is_in_saved_place(const struct tree_restore *t)
{
    return strcmp(t->from.name, t->to.name) == 0 && strcmp(t->from.path, t->to.path) == 0;
}

static struct copied_name copied_name_of(const struct tree_restore *t, const struct name *n)
{
    return (struct copied_name){.saved = {.directory = is_in_saved_place(t) ? n->parent->saved_id : 0, .text = n->text},
                                .directory = n->parent->id};
}

/* For all selected names of one inode.  An ACL belongs to a name, so a copy has none in another place. */
static int plan_state(struct worker *w, const struct tree_restore *t, const Fs__InodeRow *saved, struct name *names, size_t count)
{
    size_t kept = is_in_saved_place(t) ? count : 0;

    if (!t->copy.keeps_info)
        return 0;
    struct saved_name *places = arena_array(&w->arena, count, sizeof *places);

    if (places == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < kept; i++)
        places[i] = (struct saved_name){.directory = names[i].parent->saved_id, .text = names[i].text};
    int rc = info_copy_plan(w, &t->copy, saved, places, kept, &names[0].state);

    for (size_t i = 1; i < count; i++)
        names[i].state = names[0].state;
    return rc;
}

/* Makes it the worker's present item.  *out is NULL if the name is free, and otherwise valid until the next call. */
static int look_up(struct worker *w, const struct tree_restore *t, const struct name *n, Fs__Inode **out)
{
    Fs__Lookup *lookup = FS_MESSAGE(Lookup, lookup, .directory = n->parent->id, .name = fs_binary(bytes_str(n->text)));

    worker_set_name(w, "%s/%s", n->parent->address, n->text);
    *out = NULL;
    if (n->parent->is_new)
        return 0;
    int rc = tree_call_for_inode(w, &t->copy, FS_CALL(LOOKUP, lookup, lookup), ENOENT, out);
    return rc == ENOENT ? 0 : rc;
}

/* ---- files ---- */

static bool looks_the_same(const Fs__Inode *a, const Fs__Inode *b)
{
    return a->mode == b->mode && a->uid == b->uid && a->gid == b->gid && a->size == b->size && a->mtime_s == b->mtime_s &&
           a->mtime_ns == b->mtime_ns && a->live_bytes == b->live_bytes && a->device == b->device && a->xattrs == b->xattrs &&
           bytes_eq(fs_bytes(a->target), fs_bytes(b->target));
}

static bool is_unchanged(const Fs__Inode *a, const Fs__Inode *b)
{
    return a->id == b->id && a->version == b->version && a->ctime_s == b->ctime_s && a->ctime_ns == b->ctime_ns;
}

static bool is_readable(struct worker *w, const struct tree_restore *t, const Fs__Inode *inode)
{
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = inode->id, .extent_limit = FS_LAYOUT_EXTENTS_MAX);

    while (S_ISREG(inode->mode) && get->offset < inode->size) {
        Fs__Result *result;

        arena_release(&w->cluster.arena);
        if (fs_admin_call(&w->cluster, &t->copy.target, FS_CALL(GET_INODE, get_inode, get), &result) != 0)
            return false;
        if (result->layout == NULL || result->layout->end <= get->offset)
            return false;
        for (size_t i = 0; i < result->layout->n_needles; i++) {
            struct fid fid = fs_needle_fid(result->layout->needles[i]);

            if (!worker_can_read(w, &fid))
                return false;
        }
        get->offset = result->layout->end;
    }
    return true;
}

static int compare_metadata(struct worker *w, const struct tree_restore *t, const Fs__InodeRow *saved, struct name *n)
{
    struct info_state present;
    int rc = inode_has_saved_xattrs(w, &t->copy, saved->inode, n->present_id, &n->is_same);

    if (rc != 0 || !n->is_same || !t->copy.keeps_info || !S_ISREG(saved->inode->mode))
        return rc;
    rc = info_copy_read(w, &t->copy, n->present_id, &present);
    return rc != 0 ? rc : info_copy_is_same(w, &t->copy, saved, copied_name_of(t, n), n->state, present, &n->is_same);
}

/* A program can change or replace a file and set its mtime back, so the bytes are compared unless the inode is unchanged.  A lost
 * volume changes no metadata, so -overwrite spares only an unchanged inode that can be read.  What a clone has was written by an
 * earlier run from the same source. */
static int examine(struct worker *w, const struct tree_restore *t, const Fs__InodeRow *saved, struct name *n)
{
    Fs__Inode *present;
    int rc = look_up(w, t, n, &present);

    if (rc != 0 || present == NULL)
        return rc;
    n->present_id = present->id;
    n->is_directory = S_ISDIR(present->mode);
    n->present_bytes = present->live_bytes;
    n->present_links = present->links;
    if (!looks_the_same(saved->inode, present))
        return 0;
    bool is_untouched = is_unchanged(saved->inode, present);

    if (w->run->options->overwrite && !w->run->is_clone) {
        n->is_same = is_untouched && is_readable(w, t, saved->inode);
        return 0;
    }
    rc = compare_metadata(w, t, saved, n);
    if (rc != 0 || !n->is_same || is_untouched || w->run->is_clone || saved->inode->live_bytes == 0)
        return rc;
    return inode_has_saved_data(w, &t->copy, saved, n->present_id, &n->is_same);
}

/* *id is the inode in the target that equals the saved one, or 0 as long as there is none. */
static int restore_name(struct worker *w, const struct tree_restore *t, const Fs__InodeRow *saved, const struct name *n,
                        uint64_t *id)
{
    uint64_t bytes = *id == 0 ? saved->inode->live_bytes : 0;
    int rc;

    worker_set_name(w, "%s/%s", n->parent->address, n->text);
    if (n->is_same) {
        worker_count_present(w);
        return 0;
    }
    if (n->is_directory)
        return worker_reject(w, "it is a directory, but a file in the backup: rename it, or use -to with a new name");
    if (n->present_id != 0 && !w->run->options->overwrite)
        rc = EEXIST;
    else if (*id != 0)
        rc = inode_link(w, &t->copy, *id, place_of(n));
    else
        rc = inode_copy(w, &t->copy, saved, place_of(n), id);
    if (rc == 0)
        worker_count_restored(w, bytes);
    if (rc == EEXIST)
        worker_count_kept(w, NULL);
    return rc == EEXIST ? 0 : rc;
}

static int postpone(struct tree_restore *t, const struct name *n)
{
    struct name_list *list = &t->postponed;
    const struct name copy = {.saved_id = n->saved_id, .parent = n->parent, .text = strdup(n->text)};

    pthread_mutex_lock(&t->lock);
    bool has_room = copy.text != NULL && ARRAY_RESERVE(list->v, list->cap, list->count + 1);
    if (has_room)
        list->v[list->count++] = copy;
    else
        free(copy.text);
    pthread_mutex_unlock(&t->lock);
    return has_room ? 0 : DFS_ENOMEM;
}

static bool is_written(const struct worker *w, const struct name *n)
{
    return !n->is_same && !n->is_directory && (n->present_id == 0 || w->run->options->overwrite);
}

/* Whether the inode at the last of these names loses its last link with that one. */
static bool frees_inode(const struct name *names, size_t last)
{
    uint32_t lost_links = 1;

    if (names[last].present_id == 0)
        return false;
    for (size_t i = 0; i < last && lost_links < names[last].present_links; i++)
        lost_links += names[i].present_id == names[last].present_id;
    return lost_links == names[last].present_links;
}

/* `exists` says that the target has the saved inode already. */
static struct quota_need need_of(const struct worker *w, const Fs__Inode *saved, const struct name *names, size_t count,
                                 bool exists)
{
    struct quota_need need = {.subvolume = names[0].parent->subvolume};

    for (size_t i = 0; i < count; i++) {
        if (!is_written(w, &names[i]))
            continue;
        if (!exists) {
            need.bytes += (int64_t)min_u64(saved->live_bytes, FS_FILE_BYTES_MAX);
            need.files++;
            exists = true;
        }
        if (frees_inode(names, i)) {
            need.bytes -= (int64_t)min_u64(names[i].present_bytes, FS_FILE_BYTES_MAX);
            need.files--;
        }
    }
    return need;
}

static int postpone_or_stop(struct worker *w, struct tree_restore *t, const struct name *names, size_t count)
{
    int rc = 0;

    if (t->is_last_chance)
        return DFS_ECANCELLED;
    w->cause[0] = '\0';
    w->lacks_space = false;
    for (size_t i = 0; i < count && rc == 0; i++)
        rc = postpone(t, &names[i]);
    return rc;
}

/* A file keeps the ACLs of names that it has lost.  This sets *id to 0 if a link to that file of the target would give one of the
 * names to be written another ACL than in the backup.  They then share a new copy. */
static int check_link_target(struct worker *w, const struct tree_restore *t, const Fs__InodeRow *saved, const struct name *names,
                             size_t count, uint64_t *id)
{
    struct info_state present;
    bool is_read = false, may_link = true;
    int rc = 0;

    if (*id == 0 || !t->copy.keeps_info || !S_ISREG(saved->inode->mode))
        return 0;
    for (const struct name *n = names; n < names + count && rc == 0 && may_link; n++) {
        if (!is_written(w, n))
            continue;
        if (!is_read)
            rc = info_copy_read(w, &t->copy, *id, &present);
        is_read = true;
        if (rc == 0)
            rc = info_copy_may_link(w, &t->copy, saved, copied_name_of(t, n), n->state, present, &may_link);
        if (rc == 0 && !may_link) {
            printf("%s/%s gets a file of its own, because as a hard link it would not have its saved S3 ACL\n", n->parent->address,
                   n->text);
            *id = 0;
        }
    }
    return rc;
}

/* Restores an inode that is no directory, with all its selected names. */
static int restore_file(struct worker *w, struct tree_restore *t, const Fs__InodeRow *saved, struct name *names, size_t count)
{
    bool has_failed = false;
    uint64_t id = 0;
    int rc = plan_state(w, t, saved, names, count);

    for (size_t i = 0; i < count && rc == 0; i++) {
        rc = examine(w, t, saved, &names[i]);
        if (names[i].is_same)
            id = names[i].present_id;
    }
    if (rc == 0)
        rc = check_link_target(w, t, saved, names, count, &id);
    if (rc != 0)
        return rc;
    const struct quota_need need = need_of(w, saved->inode, names, count, id != 0);

    rc = quota_plan_reserve(w, &t->copy, &t->quotas, need);
    if (rc == EDQUOT)
        return postpone_or_stop(w, t, names, count);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < count; i++) {
        rc = restore_name(w, t, saved, &names[i], &id);
        if (rc == DFS_ECANCELLED)
            return rc;
        has_failed |= rc != 0;
        worker_report(w, rc);
    }
    /* If only some names have failed, the reservation stays. */
    if (!has_failed || id == 0)
        quota_plan_settle(&t->quotas, need, !has_failed);
    return 0;
}

/* ---- directories ---- */

/* Adds a copy of `d` to the list, with the address of the worker's present item. */
static int add_directory(struct worker *w, struct tree_restore *t, const struct directory *d, const struct directory **out)
{
    size_t address_bytes = strlen(w->name) + 1;
    struct directory *copy = malloc(sizeof *copy + address_bytes);

    if (copy == NULL)
        return DFS_ENOMEM;
    *copy = *d;
    memcpy(copy->address, w->name, address_bytes);
    pthread_mutex_lock(&t->lock);
    STAILQ_INSERT_TAIL(&t->directories, copy, link);
    pthread_mutex_unlock(&t->lock);
    *out = copy;
    return 0;
}

static int compare_attributes(struct worker *w, const struct tree_restore *t, const Fs__Inode *saved, const Fs__Inode *present)
{
    bool is_same = saved->mode == present->mode && saved->uid == present->uid && saved->gid == present->gid &&
                   saved->xattrs == present->xattrs;
    int rc = 0;

    if (is_same)
        rc = inode_has_saved_xattrs(w, &t->copy, saved, present->id, &is_same);
    if (rc != 0 || is_same)
        return rc;
    if (w->run->options->overwrite)
        printf("would restore the owner, mode, ACLs and extended attributes of %s\n", w->name);
    else
        worker_count_kept(w, "its owner, mode, ACL or an extended attribute");
    return 0;
}

/* A directory that exists keeps its attributes, unless an interrupted restore has created it, or it is to be overwritten.  Only the
 * numbers of `present` are used. */
static int reuse_directory(struct worker *w, const struct tree_restore *t, const Fs__Inode *saved, const Fs__Inode *present,
                           struct directory *d)
{
    const struct tool_options *o = w->run->options;
    bool overwrites = d->is_selected && o->overwrite;
    bool has_xattrs = present->xattrs != 0;
    int rc = 0;

    if (!d->is_unfinished && has_xattrs)
        rc = directory_is_unfinished(w, &t->copy, d->id, &d->is_unfinished);
    if (rc == 0 && d->is_selected && !d->is_unfinished && !d->is_reported && (o->dry_run || !overwrites))
        rc = compare_attributes(w, t, saved, present);
    if (rc != 0 || o->dry_run)
        return rc;
    d->is_unfinished |= overwrites;
    if (overwrites && has_xattrs)
        rc = directory_remove_other_xattrs(w, &t->copy, saved, d->id);
    if (rc == 0 && d->is_unfinished)
        rc = directory_adopt(w, &t->copy, saved, d->id);
    if (rc == 0 && d->is_selected)
        rc = remove_temporary_names(w, &t->copy, (struct place){.directory = d->id, .name = BYTES_LIT("")});
    return rc;
}

/* The key of a directory that exists is restored like an object: if it is missing, or with -overwrite if it differs. */
static int restore_key(struct worker *w, const struct tree_restore *t, const Fs__InodeRow *saved, const struct name *n,
                       Fs__Inode *directory, bool *is_reported)
{
    const struct tool_options *o = w->run->options;
    struct info_state present;
    bool is_same = false;
    int rc = info_copy_read(w, &t->copy, directory->id, &present);

    if (rc == 0 && !o->overwrite)
        rc = info_copy_is_same(w, &t->copy, saved, copied_name_of(t, n), n->state, present, &is_same);
    if (rc != 0 || is_same)
        return rc;
    if (!present.is_implicit && !o->overwrite) {
        worker_count_kept(w, "its S3 key");
        *is_reported = true;
        return 0;
    }
    *is_reported = o->dry_run && !o->overwrite; /* the extended attributes that the key would bring are no difference */
    if (!o->dry_run && present.is_implicit)
        rc = directory_copy_key_xattrs(w, &t->copy, saved->inode, directory->id, &directory->xattrs);
    if (rc == 0 && !o->dry_run)
        rc = info_copy_write(w, &t->copy, saved, n->state, directory->id);
    if (rc == 0 && present.is_implicit && !n->state.is_implicit)
        worker_count_restored(w, 0);
    return rc;
}

/* Whether the root of a file system or subvolume is as its creation has left it.  A restore of all of it then treats it as its own,
 * because a killed one may have created it. */
static int root_is_unused(struct worker *w, const struct tree_restore *t, uint64_t id, bool *out)
{
    Fs__Result *result;
    int rc = tree_call(w, &t->copy, FS_CALL(LIST, list, FS_MESSAGE(List, list, .directory = id, .limit = 1)), 0, &result);

    if (rc != 0 || result->n_entries != 0 || result->n_inodes == 0)
        return rc;
    const Fs__Inode *root = result->inodes[0];
    *out = root->ctime_s == root->atime_s && root->ctime_ns == root->atime_ns;
    return 0;
}

/* Anywhere else than in the root, the files of a subvolume are restored into an ordinary directory. */
static bool becomes_subvolume(const Fs__InodeRow *saved, const struct name *n, bool is_selected)
{
    if (saved->inode->subvolume != saved->inode->id || n->parent->id != FS_ROOT_ID || !fs_is_valid_subvolume_name(n->text))
        return false;
    return is_selected || bytes_eq(fs_bytes(saved->name), bytes_str(n->text));
}

static void fit_quota(const char *name, const char *unit, uint64_t used, uint64_t *quota)
{
    if (*quota == 0 || used <= *quota)
        return;
    printf("'%s' was saved above its quota of %" PRIu64 " %s, so it gets a quota of %" PRIu64 "\n", name, *quota, unit, used);
    *quota = used;
}

/* Raises quotas that had been set below the usage, which is in the saved row with this key. */
static int fit_quotas(struct worker *w, const struct tree_restore *t, struct bytes key, const char *name, uint64_t *bytes,
                      uint64_t *files)
{
    Fs__Counters *used;
    int rc = saved_map_get_message(t->copy.source.rows, key, &w->arena, &fs__counters__descriptor, &used);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    fit_quota(name, "bytes", used->bytes, bytes);
    fit_quota(name, "files", used->files, files);
    return 0;
}

/* The collection that a new file system or subvolume names.  A subvolume may also name the base. */
static int choose_collection(struct worker *w, const Fs__Placement *saved, char **out)
{
    const char *given = w->run->options->collection;
    const char *wanted = given[0] != '\0' ? given : fs_named_collection(saved);
    const char *derived;
    int rc = restore_choose_collection(w, JOURNAL_KIND_FS, fs_named_collection(saved), &derived);

    if (rc != 0)
        return rc;
    *out = fs_collection_for_call(collection_is_derived(wanted) ? derived : wanted);
    return fs_placement_check(&w->cluster, derived) != 0 ? worker_call_failed(w) : 0;
}

/* As inode_copy().  The subvolume gets its saved quotas, limit and collection, but no keys. */
static int copy_subvolume(struct worker *w, const struct tree_restore *t, const Fs__Inode *root, char *name, uint64_t *id)
{
    struct row_key k;
    Fs__Subvolume *saved;
    Fs__Result *result;
    int rc = saved_map_get_message(t->copy.source.rows, row_of_number(&k, FS_ROW_SUBVOLUME, root->id), &w->arena,
                                   &fs__subvolume__descriptor, &saved);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    Fs__CreateSubvolume *create =
        FS_MESSAGE(CreateSubvolume, create_subvolume, .name = name, .uid = root->uid, .gid = root->gid,
                   .mode = root->mode & ALLPERMS, .quota_bytes = saved->quota_bytes, .quota_files = saved->quota_files);
    create->rate_bytes = saved->rate_bytes;
    create->iops = saved->iops;
    rc = fit_quotas(w, t, row_of_number(&k, FS_ROW_SUBVOLUME_COUNTERS, root->id), name, &create->quota_bytes, &create->quota_files);
    if (rc == 0)
        rc = choose_collection(w, saved->placement, &create->collection);
    if (rc == 0)
        rc = tree_call(w, &t->copy, FS_CALL(CREATE_SUBVOLUME, create_subvolume, create), EEXIST, &result);
    if (rc != 0)
        return rc;
    if (result->existed)
        return EEXIST;
    *id = result->subvolumes[0]->id;
    return directory_adopt(w, &t->copy, root, *id);
}

static int create_directory(struct worker *w, struct tree_restore *t, const Fs__InodeRow *saved, const struct name *n,
                            struct directory *d)
{
    const struct quota_need need = {.subvolume = n->parent->subvolume, .files = 1};
    int rc = quota_plan_reserve(w, &t->copy, &t->quotas, need);

    if (rc != 0)
        return rc == EDQUOT ? DFS_ECANCELLED : rc;
    d->is_new = true;
    d->is_unfinished = true;
    if (becomes_subvolume(saved, n, d->is_selected) && !w->run->options->dry_run) {
        rc = copy_subvolume(w, t, saved->inode, n->text, &d->id);
        d->subvolume = d->id;
    } else {
        rc = inode_copy(w, &t->copy, saved, place_of(n), &d->id);
        d->subvolume = need.subvolume;
    }
    quota_plan_settle(&t->quotas, need, rc == 0);
    return rc;
}

static int restore_directory(struct worker *w, struct tree_restore *t, const Fs__InodeRow *saved, struct name *n, bool is_selected,
                             const struct directory **out)
{
    struct directory d = {.saved_id = saved->inode->id, .is_selected = is_selected};
    Fs__Inode *present;
    int rc = 0;

    if (is_selected || strcmp(t->from.path, t->to.path) == 0)
        rc = plan_state(w, t, saved, n, 1);
    else /* the backup has no such directory, and so no such key */
        n->state.is_implicit = t->copy.keeps_info;
    if (rc == 0)
        rc = look_up(w, t, n, &present);
    if (rc != 0)
        return rc;
    if (present != NULL && !S_ISDIR(present->mode))
        return worker_reject(w, "it is not a directory: rename it, or use -to with a new name");
    if (present != NULL) {
        Fs__Inode found = *present;

        d.id = found.id;
        d.subvolume = found.subvolume;
        if (found.subvolume == found.id && becomes_subvolume(saved, n, is_selected))
            rc = root_is_unused(w, t, d.id, &d.is_unfinished);
        if (rc == 0 && is_selected && t->copy.keeps_info && found.subvolume != found.id)
            rc = restore_key(w, t, saved, n, &found, &d.is_reported);
        if (rc == 0)
            rc = reuse_directory(w, t, saved->inode, &found, &d);
    } else {
        rc = create_directory(w, t, saved, n, &d);
    }
    if (rc == EEXIST)
        return worker_reject(w, "another program has just created it: run the command again");
    if (rc != 0)
        return rc;
    if (d.is_new)
        worker_count_restored(w, 0);
    return add_directory(w, t, &d, out);
}

/* ---- the jobs ---- */

/* Moves t->visited on.  Returns false at the end of the list. */
static bool visit_next_directory(struct tree_restore *t)
{
    pthread_mutex_lock(&t->lock);
    struct directory *next = t->visited != NULL ? STAILQ_NEXT(t->visited, link) : STAILQ_FIRST(&t->directories);
    pthread_mutex_unlock(&t->lock);
    if (next != NULL)
        t->visited = next;
    return next != NULL;
}

struct entry {
    const struct directory *parent;
    struct saved_row row;
};

static int take_entry(void *arg, struct worker *w, void **item)
{
    struct tree_restore *t = arg;
    struct entry *e = arena_alloc(&w->arena, sizeof *e);
    struct row_key k;

    if (e == NULL)
        return DFS_ENOMEM;
    *item = e;
    for (;;) {
        if (t->has_entries) {
            int rc = saved_map_next(t->copy.source.rows, &t->entries, &w->arena, &e->row);

            e->parent = t->visited;
            worker_set_name(w, "%s", e->parent->address);
            t->has_entries = rc == 0;
            if (rc != DFS_ENOTFOUND)
                return rc;
        }
        if (!visit_next_directory(t))
            return DFS_ENOTFOUND;
        saved_scan_begin(&t->entries, row_of_number(&k, FS_ROW_NAME, t->visited->saved_id));
        t->has_entries = t->visited->is_selected;
    }
}

static int restore_entry(void *arg, struct worker *w, void *item)
{
    struct tree_restore *t = arg;
    const struct entry *e = item;
    const struct directory *added;
    struct fs_name decoded;
    Fs__InodeRow *saved;
    int rc = fs_name_decode(e->row.key, e->row.value, &decoded);

    if (rc != 0 || is_temporary_name(decoded.name))
        return rc;
    struct name n = {.saved_id = decoded.id, .parent = e->parent, .text = (char *)decoded.name.p}; /* a NUL follows the key */
    worker_set_name(w, "%s/%s", n.parent->address, n.text);
    rc = saved_tree_follow(&t->copy.source, &decoded, &w->arena, &saved);
    if (rc != 0)
        return rc;
    if (S_ISDIR(saved->inode->mode))
        return restore_directory(w, t, saved, &n, true, &added);
    if (saved->inode->links > 1)
        return postpone(t, &n);
    return restore_file(w, t, saved, &n, 1);
}

static size_t count_names(const struct tree_restore *t, const struct name *first)
{
    size_t count = 1;

    while (first + count < t->names.v + t->names.count && first[count].saved_id == first->saved_id)
        count++;
    return count;
}

static int take_postponed(void *arg, struct worker *, void **item)
{
    struct tree_restore *t = arg;

    if (t->next_name == t->names.count)
        return DFS_ENOTFOUND;
    *item = &t->names.v[t->next_name];
    t->next_name += count_names(t, *item);
    return 0;
}

static int restore_postponed(void *arg, struct worker *w, void *item)
{
    struct tree_restore *t = arg;
    struct name *first = item;
    Fs__InodeRow *saved;
    int rc = saved_tree_inode(&t->copy.source, first->saved_id, &w->arena, &saved);

    if (rc != 0)
        return rc;
    return restore_file(w, t, saved, first, count_names(t, first));
}

static int take_unfinished(void *arg, struct worker *, void **item)
{
    struct tree_restore *t = arg;

    while (visit_next_directory(t)) {
        *item = t->visited;
        if (t->visited->is_unfinished)
            return 0;
    }
    return DFS_ENOTFOUND;
}

static int finish_directory(void *arg, struct worker *w, void *item)
{
    const struct tree_restore *t = arg;
    const struct directory *d = item;
    Fs__InodeRow *saved;
    int rc = saved_tree_inode(&t->copy.source, d->saved_id, &w->arena, &saved);

    worker_set_name(w, "%s", d->address);
    if (rc != 0)
        return rc;
    return directory_finish(w, &t->copy, saved->inode, d->id);
}

static void release_names(struct name_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        free(list->v[i].text);
    free(list->v);
    *list = (struct name_list){0};
}

/* The usage is read again, because it has included what an interrupted run had left. */
static void run_postponed(struct restore_run *run, struct tree_restore *t)
{
    if (t->postponed.count == 0)
        return;
    t->names = t->postponed;
    t->next_name = 0;
    t->postponed = (struct name_list){0};
    if (!run->options->dry_run)
        quota_plan_clear(&t->quotas);
    qsort(t->names.v, t->names.count, sizeof *t->names.v, order_by_u64);
    restore_run_job(run,
                    &(struct restore_job){.service = FS_SERVICE, .arg = t, .take = take_postponed, .restore = restore_postponed});
    release_names(&t->names);
}

static void run_jobs(struct restore_run *run, struct tree_restore *t)
{
    restore_run_job(run, &(struct restore_job){.service = FS_SERVICE, .arg = t, .take = take_entry, .restore = restore_entry});
    run_postponed(run, t);
    t->is_last_chance = true;
    run_postponed(run, t);
    if (run->options->dry_run)
        return;
    t->visited = NULL;
    restore_run_job(run,
                    &(struct restore_job){.service = FS_SERVICE, .arg = t, .take = take_unfinished, .restore = finish_directory});
}

static void tree_restore_init(struct tree_restore *t)
{
    *t = (struct tree_restore){.lock = PTHREAD_MUTEX_INITIALIZER, .quotas.lock = PTHREAD_MUTEX_INITIALIZER};
    STAILQ_INIT(&t->directories);
}

static void tree_restore_release(struct tree_restore *t)
{
    for (struct directory *d = STAILQ_FIRST(&t->directories), *next; d != NULL; d = next) {
        next = STAILQ_NEXT(d, link);
        free(d);
    }
    release_names(&t->postponed);
    quota_plan_clear(&t->quotas);
    pthread_mutex_destroy(&t->quotas.lock);
    pthread_mutex_destroy(&t->lock);
}

int files_copy_subvolume(struct worker *w, const struct tree_copy *copy, struct subvolume_pair roots)
{
    const struct directory root = {
        .saved_id = roots.source, .id = roots.target, .subvolume = roots.target, .is_selected = true, .is_new = roots.is_empty};
    const struct directory *added;
    struct tree_restore t;
    Fs__InodeRow *saved;
    int rc = saved_tree_inode(&copy->source, roots.source, &w->arena, &saved);

    tree_restore_init(&t);
    t.copy = *copy;
    if (rc == 0 && !roots.is_empty)
        rc = remove_temporary_names(w, copy, (struct place){.directory = roots.target, .name = BYTES_LIT("")});
    if (rc == 0)
        rc = add_directory(w, &t, &root, &added);
    if (rc == 0)
        run_jobs(w->run, &t);
    if (rc == 0 && !w->run->is_stopped)
        rc = directory_adopt(w, copy, saved->inode, roots.target);
    tree_restore_release(&t);
    return rc;
}

/* ---- the address ---- */

/* Finds or creates the file system.  Its id stays 0 if a dry run has not created it. */
static int open_target(struct worker *w, struct tree_restore *t, const Fs__Inode *root, bool *is_created)
{
    const Fs__FileSystem *saved = t->copy.source.system;
    Fs__CreateFileSystem *create = FS_MESSAGE(CreateFileSystem, create_file_system, .uid = root->uid, .gid = root->gid,
                                              .quota_bytes = saved->quota_bytes, .quota_files = saved->quota_files);
    Fs__Result *result;
    struct row_key k;
    int rc = fs_admin_get_entry(&w->cluster, t->to.name, &create->entry);

    if (rc == 0)
        rc = fs_admin_get_file_system(&w->cluster, create->entry, &result);
    if (rc == ENOENT || (rc == 0 && result->file_system->state != FS__STATE__ACTIVE)) {
        if (w->run->options->dry_run) {
            printf("would create the file system '%s'\n", t->to.name);
            return 0;
        }
        rc = fit_quotas(w, t, row_begin(&k, FS_ROW_COUNTERS), t->to.name, &create->quota_bytes, &create->quota_files);
        if (rc == 0)
            rc = choose_collection(w, saved->placement, &create->collection);
        if (rc != 0)
            return rc;
        rc = fs_create(&w->cluster, t->to.name, create);
        *is_created = rc == 0;
        if (rc == 0)
            printf("created the file system '%s'\n", t->to.name);
    }
    if (rc != 0)
        return worker_call_failed(w);
    t->copy.target = *FS_MESSAGE(Entry, entry, .name = t->to.name, .id = create->entry->id, .partition = create->entry->partition);
    return 0;
}

static int reuse_root(struct worker *w, const struct tree_restore *t, const Fs__Inode *saved, struct directory *d)
{
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = FS_ROOT_ID);
    Fs__Inode *present;
    int rc = tree_call_for_inode(w, &t->copy, FS_CALL(GET_INODE, get_inode, get), 0, &present);

    if (rc != 0)
        return rc;
    const Fs__Inode found = *present;

    return reuse_directory(w, t, saved, &found, d);
}

static int restore_root(struct worker *w, struct tree_restore *t, const Fs__Inode *saved, const struct directory **out)
{
    struct directory d = {.saved_id = FS_ROOT_ID, .is_selected = t->to.path[0] == '\0'};
    int rc = open_target(w, t, saved, &d.is_unfinished);

    worker_set_name(w, FS_SCHEME "%s", t->to.name);
    d.is_new = t->copy.target.id == 0;
    d.id = d.is_new ? 0 : FS_ROOT_ID;
    if (rc == 0 && !d.is_new)
        rc = info_copy_prepare(w, &t->copy);
    if (rc == 0 && d.is_selected && !d.is_new && !d.is_unfinished)
        rc = root_is_unused(w, t, FS_ROOT_ID, &d.is_unfinished);
    if (rc == 0 && !d.is_new)
        rc = reuse_root(w, t, saved, &d);
    if (rc != 0)
        return rc;
    return add_directory(w, t, &d, out);
}

/* Orders directories by who may search them, and then by who may list them. */
static unsigned access_rank(const Fs__Inode *directory)
{
    static const uint32_t bits[] = {S_IXOTH, S_IXGRP, S_IROTH, S_IRGRP};
    unsigned rank = 0;

    for (size_t i = 0; i < ARRAY_LEN(bits); i++)
        rank = 2 * rank + ((directory->mode & bits[i]) != 0);
    return rank;
}

/* Moves *strictest from the saved root to the most restrictive directory above the address, or the deepest of several. */
static int find_strictest_ancestor(struct worker *w, const struct tree_restore *t, Fs__InodeRow **strictest)
{
    struct bytes rest = bytes_str(t->from.path), component;
    Fs__InodeRow *ancestor = *strictest;

    while (rest.n != 0 && bytes_split(&rest, '/', &component) && rest.n != 0) {
        int rc = saved_tree_resolve(w, &t->copy.source, ancestor->inode->id, component, &ancestor);

        if (rc != 0)
            return rc;
        if (access_rank(ancestor->inode) <= access_rank((*strictest)->inode))
            *strictest = ancestor;
    }
    return 0;
}

/* A missing directory above the address is restored without its other entries.  On another path than in the backup, it gets the
 * attributes of the most restrictive directory above `top`, which may be all that has kept `top` private. */
static int restore_path(struct worker *w, struct tree_restore *t, const Fs__InodeRow *top)
{
    bool is_same_path = strcmp(t->from.path, t->to.path) == 0;
    struct bytes rest = bytes_str(t->to.path), component;
    const struct directory *parent;
    Fs__InodeRow *above;
    int rc = saved_tree_inode(&t->copy.source, FS_ROOT_ID, &w->arena, &above);

    if (rc == 0)
        rc = restore_root(w, t, above->inode, &parent);
    if (rc == 0 && !is_same_path)
        rc = find_strictest_ancestor(w, t, &above);
    while (rc == 0 && rest.n != 0 && bytes_split(&rest, '/', &component)) {
        struct name n = {.saved_id = top->inode->id, .parent = parent, .text = arena_text(&w->arena, component)};
        bool is_top = rest.n == 0;

        if (n.text == NULL)
            return DFS_ENOMEM;
        rc = remove_temporary_names(w, &t->copy, place_of(&n));
        if (rc == 0 && is_top && !S_ISDIR(top->inode->mode))
            return restore_file(w, t, top, &n, 1);
        if (rc == 0 && is_same_path)
            rc = saved_tree_resolve(w, &t->copy.source, parent->saved_id, component, &above);
        if (rc == 0)
            rc = restore_directory(w, t, is_top ? top : above, &n, is_top, &parent);
    }
    return rc;
}

/* -collection also gets the data for a target that exists, which keeps its own setting. */
static int override_collection(struct worker *w, struct tree_copy *copy)
{
    const char *given = w->run->options->collection;

    if (collection_is_none(given))
        return 0;
    copy->collection = fs_normal_collection(given);
    return fs_placement_check(&w->cluster, given) != 0 ? worker_call_failed(w) : 0;
}

static int restore(struct worker *w)
{
    struct tree_restore t;
    Fs__InodeRow *top;

    tree_restore_init(&t);
    (void)parse(w->run->address, w->run->options, &t.from, &t.to);
    int rc = saved_tree_open(w, t.from.name, &t.copy.source);
    if (rc == 0)
        rc = saved_tree_resolve(w, &t.copy.source, FS_ROOT_ID, bytes_str(t.from.path), &top);
    if (rc == 0)
        rc = override_collection(w, &t.copy);
    if (rc == 0)
        rc = restore_path(w, &t, top);
    if (rc == 0)
        run_jobs(w->run, &t);
    if (rc == 0 && !w->run->is_stopped)
        rc = omissions_print(w, &t.copy, top->inode);
    saved_map_close(t.copy.source.rows);
    tree_restore_release(&t);
    return rc;
}

const struct restore_kind restore_files = {
    .scheme = FS_SCHEME,
    .service = FS_SERVICE,
    .one = "file",
    .many = "files",
    .check = check,
    .restore = restore,
    .list = saved_tree_list,
    .list_all = saved_tree_list_all,
};
