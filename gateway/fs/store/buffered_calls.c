/* Compares a buffered call with what others have done, and then serves it like a single one or resolves the conflict.  The section
 * "Late changes" of ../LEASES.md has the rules, and the table that this file follows. */
#include "gateway/fs/store/buffered_calls.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/fs/base/conflict_name.h"
#include "gateway/fs/store/files.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/quotas.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/trash.h"

#define SUFFIX_MAX  sizeof(FS_CONFLICT_INFIX "18446744073709551615")
#define PURGED_NAME "purged" /* for the copy of a file whose name is no longer known */
#define SHARED_BITS ((uint32_t)(S_IRWXG | S_IRWXO))
#define SET_ID_BITS ((uint32_t)(S_ISUID | S_ISGID))
#define SETS_OWNER  ((uint32_t)(FS_SET_UID | FS_SET_GID))
#define SETS_TIMES  ((uint32_t)(FS_SET_ATIME | FS_SET_MTIME))

/* Sets *out to NULL if the inode is gone.  EINVAL. */
static int load(struct fs_txn *t, uint64_t id, struct fs_node **out)
{
    int rc = fs_node_load(t, id, out);

    if (rc == ESTALE) {
        *out = NULL;
        return 0;
    }
    if (rc != 0)
        return rc;
    return (*out)->inode->subvolume == t->client_subvolume ? 0 : EINVAL;
}

/* The same for a directory, and for the inode that has a name in it. */
static int find(struct fs_txn *t, uint64_t id, ProtobufCBinaryData name, struct fs_node **directory, struct fs_node **n)
{
    int rc = load(t, id, directory);

    *n = NULL;
    if (rc != 0 || *directory == NULL)
        return rc;
    if (!S_ISDIR((*directory)->inode->mode))
        return ENOTDIR;
    return fs_name_find(t, id, fs_bytes(name), n);
}

/* ---- conflicts ---- */

/* `kept` has the data, or is NULL if the call is skipped. */
static int report_as(struct fs_txn *t, Fs__Conflict__Outcome outcome, const struct fs_node *kept)
{
    Fs__Conflict *conflict = FS_NEW(t, conflict);

    if (conflict == NULL)
        return DFS_ENOMEM;
    conflict->index = t->result.applied;
    conflict->outcome = outcome;
    if (kept != NULL) {
        conflict->inode = kept->id;
        conflict->name = kept->row->name;
    }
    return txn_append(&t->rows, &t->result.conflicts, &t->result.n_conflicts, conflict);
}

static int report_kept(struct fs_txn *t, const struct fs_node *kept)
{
    return report_as(t, kept->inode->links != 0 ? FS__CONFLICT__OUTCOME__RENAMED : FS__CONFLICT__OUTCOME__TRASHED, kept);
}

static int report_skipped(struct fs_txn *t)
{
    return report_as(t, FS__CONFLICT__OUTCOME__SKIPPED, NULL);
}

/* NAME.conflict-INODE.  A name that is too long for that loses its last characters.  DFS_ENOMEM. */
static int conflict_name(struct fs_txn *t, struct bytes name, uint64_t id, struct bytes *out)
{
    char suffix[SUFFIX_MAX];
    size_t suffix_bytes = (size_t)snprintf(suffix, sizeof suffix, FS_CONFLICT_INFIX "%" PRIu64, fs_inode_number(id));
    size_t kept = min_u64(name.n, FS_NAME_MAX - suffix_bytes);
    char *text = arena_alloc(&t->arena, kept + suffix_bytes);

    if (text == NULL)
        return DFS_ENOMEM;
    while (kept > 0 && kept < name.n && ((uint8_t)name.p[kept] & 0xc0) == 0x80) /* within a character of UTF-8 */
        kept--;
    if (kept != 0)
        memcpy(text, name.p, kept);
    memcpy(text + kept, suffix, suffix_bytes);
    *out = bytes_of(text, kept + suffix_bytes);
    return 0;
}

static int put_in_trash(struct fs_txn *t, const struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    const Fs__Garbage *lost = FS_MESSAGE(Garbage, garbage, .inode = n->id, .directory = directory->id, .name = fs_binary(name),
                                         .subvolume = n->inode->subvolume, .directory_mtime_s = directory->inode->mtime_s,
                                         .directory_mtime_ns = directory->inode->mtime_ns);

    return fs_trash_keep(t, n, lost);
}

/* Only a backlog may exceed the quotas of files. */
static int may_add_file(struct fs_txn *t, bool *out)
{
    uint64_t files = t->counters->files + fs_txn_count_unnamed(t, 0).files;
    struct fs_subvolume *s;

    *out = t->is_backlog || !fs_exceeds(t->system->quota_files, 0, files + 1);
    if (t->is_backlog || t->client_subvolume == 0)
        return 0;
    int rc = fs_subvolume_follow(t, t->client_subvolume, &s);

    if (rc != 0)
        return rc;
    files = s->counters->files + fs_txn_count_unnamed(t, t->client_subvolume).files;
    *out &= !fs_exceeds(s->row->quota_files, 0, files + 1);
    return 0;
}

/* Gives a new inode a name that is derived from `name`.  It goes to the trash if its directory is there, if that name is taken too,
 * or if a quota allows no further file. */
static int keep_beside(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    struct fs_node *present;
    bool has_room;
    int rc = conflict_name(t, name, n->id, &name);

    if (rc == 0)
        rc = may_add_file(t, &has_room);
    if (rc == 0)
        rc = fs_name_find(t, directory->id, name, &present);
    if (rc != 0)
        return rc;
    if (present != NULL || directory->inode->links == 0 || !has_room)
        return put_in_trash(t, directory, name, n);
    return fs_name_add(t, directory, name, n);
}

/* The same for one whose directory is purged.  It goes to the trash at the top of the client's subvolume. */
static int keep_orphan(struct fs_txn *t, struct bytes name, struct fs_node *n)
{
    struct fs_node *top;
    int rc = fs_node_follow(t, fs_scope_of(t->client_subvolume), &top);

    if (rc == 0)
        rc = conflict_name(t, name, n->id, &name);
    return rc != 0 ? rc : put_in_trash(t, top, name, n);
}

/* An empty file with a name that is derived from that of `source`, which is NULL if it is purged.  It goes to the directory in
 * which the late client believes its file to be, because the policy of a bucket may publish any file of the present one. */
static int new_copy(struct fs_txn *t, const struct fs_node *source, uint64_t believed_directory, struct fs_node **out)
{
    uint64_t home = believed_directory != 0 || source == NULL ? believed_directory : source->row->directory;
    struct bytes name = source != NULL ? fs_bytes(source->row->name) : BYTES_LIT(PURGED_NAME);
    struct fs_node *directory = NULL;
    int rc = home != 0 ? load(t, home, &directory) : 0;

    if (rc == 0 && directory != NULL && !S_ISDIR(directory->inode->mode))
        rc = ENOTDIR;
    if (rc == 0)
        rc = fs_name_new_inode(t, S_IFREG, out);
    if (rc != 0)
        return rc;
    (*out)->inode->subvolume = t->client_subvolume;
    return directory != NULL ? keep_beside(t, directory, name, *out) : keep_orphan(t, name, *out);
}

/* ---- Create ---- */

/* Keeps a new inode that has missed its name for its owner alone, unless the users whom its client has meant are those who reach
 * it.  `directory` is NULL if it is purged. */
static int keep_new_inode(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    bool is_exposed = true;
    int rc = directory != NULL ? keep_beside(t, directory, name, n) : keep_orphan(t, name, n);

    if (rc == 0 && directory != NULL)
        rc = fs_divergence_is_opened_up(t, directory, &is_exposed);
    if (rc != 0 || !is_exposed)
        return rc;
    if (!S_ISLNK(n->inode->mode))
        n->inode->mode &= ~SHARED_BITS;
    return fs_divergence_note_skip(t, n, true);
}

/* The inode gets the group that the mount has shown.  `directory` is NULL if it is purged. */
static int create_inode(struct fs_txn *t, const Fs__Create *create, struct fs_node *directory, struct fs_node **out)
{
    struct fs_divergence *d;
    bool is_exposed = false;
    int rc = fs_divergence_find(t, create->directory, directory, &d);

    if (rc == 0 && directory != NULL)
        rc = fs_divergence_is_exposed(t, directory, &is_exposed);
    if (rc != 0)
        return rc;
    const struct fs_node believed = {
        .inode = FS_MESSAGE(Inode, inode, .mode = d->mode, .gid = d->gid, .subvolume = t->client_subvolume)};

    rc = fs_name_create_inode(t, create, &believed, out);
    if (rc != 0)
        return rc;
    Fs__Inode *inode = (*out)->inode;
    bool may_have_wrong_group = inode->gid != create->gid && fs_divergence_is_in_doubt(t);

    rc = fs_divergence_find(t, create->id, *out, &d);
    if ((is_exposed || may_have_wrong_group) && !S_ISLNK(inode->mode))
        inode->mode &= ~SHARED_BITS;
    return rc;
}

static int apply_create(struct fs_txn *t)
{
    const Fs__Create *create = t->call->create;
    struct bytes name = fs_bytes(create->name);
    struct fs_node *directory, *present, *n;
    int rc = fs_check_create(create);

    if (rc == 0)
        rc = fs_check_name(name);
    if (rc == 0)
        rc = find(t, create->directory, create->name, &directory, &present);
    if (rc == 0)
        rc = create_inode(t, create, directory, &n);
    if (rc != 0)
        return rc;
    fs_open_files_note_inode(&t->holder->open_files, t->client, n->id);
    if (directory == NULL || present != NULL)
        rc = keep_new_inode(t, directory, name, n);
    else if (directory->inode->links == 0)
        rc = put_in_trash(t, directory, name, n);
    else
        return fs_name_add(t, directory, name, n);
    return rc != 0 ? rc : report_kept(t, n);
}

/* ---- Commit ---- */

/* A Commit, and what it meets. */
struct meeting {
    const Fs__Commit *commit;
    struct fs_node *node; /* NULL if it is purged */
    struct fs_divergence *divergence;
    bool is_exposed;
    uint32_t cleared_bits; /* of SET_ID_BITS, which the call takes from the mode that its client has shown */
};

static bool has_met(const struct meeting *m, uint32_t kinds)
{
    return (m->divergence->kinds & kinds) != 0;
}

/* Whether the inode may have, or be about to get, something that the late client has not seen. */
static bool may_hold_foreign_data(const struct fs_txn *t, const struct meeting *m)
{
    if (has_met(m, FS_FOREIGN_CONTENT | FS_FOREIGN_USE | FS_FOREIGN_BELOW))
        return true;
    return fs_divergence_is_in_doubt(t) && !m->node->is_new;
}

static void believe(struct meeting *m, const Fs__Attributes *a)
{
    struct fs_divergence *d = m->divergence;

    if ((a->mask & FS_SET_MODE) != 0) {
        m->cleared_bits = d->mode & ~a->mode & SET_ID_BITS;
        d->mode = (d->mode & S_IFMT) | (a->mode & ALLPERMS);
    }
    if ((a->mask & FS_SET_UID) != 0)
        d->uid = a->uid;
    if ((a->mask & FS_SET_GID) != 0)
        d->gid = a->gid;
}

/* The present mode, in which each class of users that `wanted` keeps from reading has only the rights that both give it. */
static uint32_t narrowed(uint32_t present, uint32_t wanted)
{
    uint32_t mode = present & ALLPERMS;

    for (uint32_t rights = S_IRWXO; rights <= S_IRWXU; rights <<= 3)
        if ((present & ~wanted & fs_reading_bits(present) & rights) != 0)
            mode &= wanted | ~rights;
    return mode;
}

/* A set-ID bit can always be cleared, as it must be before another user's write. */
static uint32_t permitted_mode(const struct fs_txn *t, const struct meeting *m, uint32_t wanted, bool keeps_owner)
{
    uint32_t present = m->node->inode->mode;
    bool widens = (wanted & ~present & ((fs_reading_bits(present) & SHARED_BITS) | SET_ID_BITS)) != 0;

    if (has_met(m, FS_FOREIGN_MODE))
        return narrowed(present, wanted) & ~m->cleared_bits;
    if (widens && (keeps_owner || m->is_exposed || has_met(m, FS_FOREIGN_OWNER | FS_FOREIGN_PLACE) || may_hold_foreign_data(t, m)))
        return narrowed(present, wanted) & ~m->cleared_bits;
    return wanted;
}

/* Leaves in `a` what the inode itself may get.  Times that another client has set are the later ones. */
static int permit_attributes(struct fs_txn *t, struct meeting *m, Fs__Attributes *a)
{
    const Fs__Inode *inode = m->node->inode;
    bool changes_owner =
        ((a->mask & FS_SET_UID) != 0 && a->uid != inode->uid) || ((a->mask & FS_SET_GID) != 0 && a->gid != inode->gid);
    bool keeps_owner =
        changes_owner && (has_met(m, FS_FOREIGN_READERS | FS_FOREIGN_PLACE | FS_FOREIGN_PRIVILEGES) || may_hold_foreign_data(t, m));

    if (has_met(m, FS_FOREIGN_TIMES) && (m->commit->n_extents == 0 || !has_met(m, FS_FOREIGN_CONTENT)))
        a->mask &= ~SETS_TIMES;
    if ((a->mask & FS_SET_MODE) != 0)
        a->mode = permitted_mode(t, m, a->mode, keeps_owner);
    if (!keeps_owner)
        return 0;
    a->mask &= ~SETS_OWNER;
    m->is_exposed = true;
    return fs_divergence_note_skip(t, m->node, true);
}

/* Appends land behind the bytes of others.  Any other write needs its range to be unused. */
static bool meets_foreign_bytes(const struct meeting *m)
{
    if (has_met(m, FS_FOREIGN_TRUNCATION))
        return true;
    for (size_t i = 0; i < m->commit->n_extents; i++) {
        const Fs__Extent *e = m->commit->extents[i];

        if (!e->appends &&
            (has_met(m, FS_FOREIGN_GROWTH) || (has_met(m, FS_FOREIGN_OVERWRITE) && e->offset < m->node->inode->size)))
            return true;
    }
    return false;
}

/* Whether only the owner that the late client has meant can read the file.  A bucket goes by its path, whatever its mode is. */
static bool is_private_file(const struct fs_txn *t, const struct meeting *m)
{
    const struct fs_divergence *d = m->divergence;
    const Fs__Inode *inode = m->node->inode;

    if (t->system->has_buckets && d->directory != 0 && d->directory != m->node->row->directory)
        return false;
    return inode->uid == d->uid && (inode->mode & fs_reading_bits(inode->mode) & SHARED_BITS) == 0;
}

/* A client that has replaced bytes and given the file further readers has meant them to read only its own. */
static bool may_write_in_place(const struct fs_txn *t, const struct meeting *m)
{
    const Fs__Inode *inode = m->node->inode;

    if (has_met(m, FS_FOREIGN_PRIVILEGES) || (has_met(m, FS_FOREIGN_PLACE) && inode->links == 0))
        return false;
    if (has_met(m, FS_FOREIGN_CONTENT) && has_met(m, FS_FOREIGN_READERS | FS_FOREIGN_PLACE))
        return false;
    return !meets_foreign_bytes(m) && (!m->is_exposed || is_private_file(t, m));
}

/* Sets *out to the file that has got the earlier writes of this backlog, or to NULL.  No other client has changed it. */
static int find_copy(struct fs_txn *t, const struct meeting *m, struct fs_node **out)
{
    uint64_t id = m->divergence->copy;

    if (m->node != NULL && m->node->row->conflict_period == t->call->period)
        id = m->node->row->conflict_copy;
    *out = NULL;
    int rc = id != 0 ? load(t, id, out) : 0;

    if (rc == 0 && *out != NULL && ((*out)->row->writer != t->client || (*out)->row->writer_since != 0))
        *out = NULL;
    return rc;
}

static int add_copy(struct fs_txn *t, const struct meeting *m, struct fs_node **out)
{
    struct fs_node *source = m->node;
    int rc = new_copy(t, source, m->divergence->directory, out);

    if (rc != 0)
        return rc;
    if (source != NULL) {
        source->row->conflict_copy = (*out)->id;
        source->row->conflict_period = t->call->period;
        fs_node_save(t, source);
    } else {
        m->divergence->copy = (*out)->id;
    }
    return 0;
}

/* The copy gets the owner and the mode that the late client believes its file to have.  It is private unless the same users reach
 * it.  With an ACL, the bits of the group are a mask, which may exceed the rights of the group. */
static int commit_to_copy(struct fs_txn *t, const struct meeting *m, struct fs_node *copy)
{
    const struct fs_divergence *d = m->divergence;
    bool is_private = m->is_exposed || has_met(m, FS_FOREIGN_ACCESS | FS_FOREIGN_PLACE) || m->node->inode->has_access_acl;
    Fs__Commit commit = *m->commit;
    Fs__Attributes a = *commit.attributes;
    int rc = is_private ? 0 : fs_divergence_is_opened_up(t, m->node, &is_private);

    if (rc != 0)
        return rc;
    a.mask |= FS_SET_MODE | SETS_OWNER;
    a.mode = d->mode & (is_private ? S_IRWXU : ACCESSPERMS);
    a.cleared_bits = 0;
    a.uid = d->uid;
    a.gid = d->gid;
    commit.attributes = &a;
    return fs_file_commit(t, &commit, copy->id);
}

/* The inode gets the permitted attributes, and the extents unless a copy has them. */
static int commit_in_place(struct fs_txn *t, const struct meeting *m, Fs__Attributes *permitted, bool has_copy)
{
    Fs__Commit commit = has_copy ? *FS_MESSAGE(Commit, commit, .inode = m->node->id) : *m->commit;

    if (has_copy)
        permitted->mask &= ~SETS_TIMES;
    if (m->divergence->kinds != 0 && permitted->mode == (m->node->inode->mode & ALLPERMS))
        permitted->mask &= ~(uint32_t)FS_SET_MODE;
    if (m->divergence->kinds != 0 && permitted->mask == 0 && commit.n_extents == 0)
        return 0;
    commit.attributes = permitted;
    return fs_file_commit(t, &commit, m->node->id);
}

static bool has_attributes(const struct fs_node *n, const Fs__Attributes *a)
{
    if ((a->mask & FS_SET_MODE) != 0 && (n->inode->mode & ALLPERMS) != fs_mode_after(n->inode, a))
        return false;
    return ((a->mask & FS_SET_UID) == 0 || n->inode->uid == a->uid) && ((a->mask & FS_SET_GID) == 0 || n->inode->gid == a->gid);
}

/* Programs such as tar set the mode and the owner that a file has anyway, which must not compete with a real change. */
static void drop_repetitions(const struct meeting *m, Fs__Attributes *a)
{
    const struct fs_divergence *d = m->divergence;

    if (!has_met(m, FS_FOREIGN_ACCESS) || has_met(m, FS_FOREIGN_UNKNOWN))
        return;
    if (a->mode == (d->mode & ALLPERMS))
        a->mask &= ~(uint32_t)FS_SET_MODE;
    if (a->uid == d->uid)
        a->mask &= ~(uint32_t)FS_SET_UID;
    if (a->gid == d->gid)
        a->mask &= ~(uint32_t)FS_SET_GID;
}

static int meet(struct fs_txn *t, struct meeting *m)
{
    int rc = load(t, m->commit->inode, &m->node);

    if (rc != 0)
        return rc;
    if (m->node == NULL)
        return fs_divergence_find(t, m->commit->inode, NULL, &m->divergence);
    if (m->commit->n_extents != 0 && !S_ISREG(m->node->inode->mode))
        return S_ISDIR(m->node->inode->mode) ? EISDIR : EINVAL;
    rc = fs_divergence_since(t, m->node, t->call->expected->version, &m->divergence);
    return rc != 0 ? rc : fs_divergence_is_exposed(t, m->node, &m->is_exposed);
}

static int apply_commit(struct fs_txn *t)
{
    Fs__Commit commit = *t->call->commit;
    Fs__Attributes wanted = commit.attributes != NULL ? *commit.attributes : *FS_MESSAGE(Attributes, attributes, .mask = 0);
    struct meeting m = {.commit = &commit};
    struct fs_node *copy = NULL;

    commit.attributes = &wanted;
    int rc = meet(t, &m);

    if (rc != 0)
        return rc;
    drop_repetitions(&m, &wanted);
    believe(&m, &wanted);
    Fs__Attributes permitted = wanted;

    if (m.node != NULL)
        rc = permit_attributes(t, &m, &permitted);
    if (rc == 0 && (m.divergence->kinds != 0 || m.is_exposed))
        rc = find_copy(t, &m, &copy);
    if (rc == 0 && copy == NULL && commit.n_extents != 0 && (m.node == NULL || !may_write_in_place(t, &m)))
        rc = add_copy(t, &m, &copy);
    if (rc == 0 && copy != NULL)
        rc = commit_to_copy(t, &m, copy);
    if (rc == 0 && m.node != NULL)
        rc = commit_in_place(t, &m, &permitted, copy != NULL);
    if (rc != 0)
        return rc;
    if (copy != NULL)
        return report_kept(t, copy);
    if (m.node == NULL)
        return report_skipped(t);
    return has_attributes(m.node, &wanted) ? 0 : report_as(t, FS__CONFLICT__OUTCOME__SKIPPED, m.node);
}

/* ---- writes that follow a conflict ---- */

/* An existing copy becomes private too, because a call that was skipped after its creation may have hidden the file. */
static int divert(struct fs_txn *t, const Fs__Commit *diverted)
{
    const Fs__Diversion *d = diverted->diversion;
    Fs__Commit commit = *diverted;
    Fs__Attributes a = commit.attributes != NULL ? *commit.attributes : *FS_MESSAGE(Attributes, attributes, .mask = 0);
    struct fs_node *source, *copy = NULL;
    int rc = load(t, commit.inode, &source);

    if (rc == 0 && d->copy != 0)
        rc = load(t, d->copy, &copy);
    a.mask = (a.mask & SETS_TIMES) | FS_SET_MODE;
    a.mode = copy != NULL ? copy->inode->mode & S_IRWXU : S_IRUSR | S_IWUSR;
    a.cleared_bits = 0;
    if (rc == 0 && copy == NULL) {
        rc = new_copy(t, source, d->directory, &copy);
        a.mask |= SETS_OWNER;
        a.uid = d->uid;
        a.gid = d->gid;
    }
    commit.attributes = &a;
    if (rc == 0)
        rc = fs_file_commit(t, &commit, copy->id);
    return rc != 0 ? rc : report_kept(t, copy);
}

int fs_serve_or_divert_commit(struct fs_txn *t)
{
    const Fs__Commit *commit = t->call->commit;

    if (commit->diversion == NULL || commit->n_extents == 0)
        return fs_serve_commit(t);
    if (t->client_row == NULL || (t->key != NULL && t->key->squash != FS__SQUASH__SQUASH_NONE))
        return EPERM;
    return divert(t, commit);
}

/* ---- Unlink and Rename ---- */

/* Sets *out to whether `n` is the expected inode, and no other client has changed or used it.  A directory that `moves` takes
 * along all that is below it. */
static int may_take(struct fs_txn *t, struct fs_node *n, const Fs__Expectation *expected, bool moves, bool *out)
{
    struct fs_divergence *d;

    *out = false;
    if (n == NULL || expected == NULL || n->id != expected->inode)
        return 0;
    int rc = fs_divergence_since(t, n, expected->version, &d);

    if (rc != 0 || (d->kinds & (FS_FOREIGN_CHANGE | FS_FOREIGN_USE | (moves ? FS_FOREIGN_BELOW : 0))) != 0)
        return rc;
    if (!fs_divergence_is_in_doubt(t) || n->is_new) {
        *out = true;
    } else if (S_ISDIR(n->inode->mode)) {
        *out = !moves;
    } else {
        rc = fs_open_files_load(t);
        *out = rc == 0 && !fs_may_be_open_elsewhere(t, n);
    }
    return rc;
}

/* The later calls of the backlog rely on the inode having left its place.  `expected` may be NULL. */
static int note_left_behind(struct fs_txn *t, const Fs__Expectation *expected, bool exposes)
{
    struct fs_node *n = NULL;
    int rc = expected != NULL ? load(t, expected->inode, &n) : 0;

    return rc != 0 || n == NULL ? rc : fs_divergence_note_skip(t, n, exposes);
}

static int skip(struct fs_txn *t, bool exposes)
{
    int rc = note_left_behind(t, t->call->expected, exposes);

    if (rc == 0)
        rc = note_left_behind(t, t->call->expected_target, false);
    return rc != 0 ? rc : report_skipped(t);
}

static void note_closed(const struct fs_txn *t, struct fs_node *n)
{
    if (n != NULL)
        n->is_closed = n->id == t->call->closed_inode;
}

/* The name is free already, which is no conflict if the inode has no other. */
static int skip_unless_removed(struct fs_txn *t)
{
    struct fs_node *n;
    int rc = load(t, t->call->expected->inode, &n);

    if (rc != 0 || n == NULL || n->inode->links == 0)
        return rc;
    return skip(t, false);
}

/* An earlier call of the backlog that was skipped may have left an entry in a directory. */
static int apply_unlink(struct fs_txn *t)
{
    const Fs__Unlink *unlink = t->call->unlink;
    struct fs_node *directory, *n;
    bool is_permitted;
    int rc = find(t, unlink->directory, unlink->name, &directory, &n);

    if (rc != 0)
        return rc;
    if (n == NULL)
        return skip_unless_removed(t);
    rc = may_take(t, n, t->call->expected, false, &is_permitted);
    if (rc != 0)
        return rc;
    if (!is_permitted)
        return skip(t, false);
    note_closed(t, n);
    rc = fs_serve_unlink(t);
    return rc == ENOTEMPTY ? skip(t, false) : rc;
}

/* Sets *out to whether the inode may get its new name in `to`, which is NULL if it is purged.  If the file that it should replace
 * is gone, the rename loses nothing, and goes on. */
static int may_enter(struct fs_txn *t, struct fs_node *to, struct fs_node *replaced, bool *out)
{
    bool is_exposed = false;
    int rc = 0;

    *out = false;
    if (to == NULL || to->inode->links == 0)
        return 0;
    if (to->id != t->call->rename->directory)
        rc = fs_divergence_is_exposed(t, to, &is_exposed);
    if (rc != 0 || is_exposed)
        return rc;
    if (replaced != NULL)
        return may_take(t, replaced, t->call->expected_target, false, out);
    *out = true;
    return 0;
}

static int believe_move(struct fs_txn *t)
{
    struct fs_divergence *d;
    struct fs_node *n;
    int rc = load(t, t->call->expected->inode, &n);

    if (rc == 0)
        rc = fs_divergence_find(t, t->call->expected->inode, n, &d);
    if (rc == 0)
        d->directory = t->call->rename->new_directory;
    return rc;
}

static int apply_rename(struct fs_txn *t)
{
    const Fs__Rename *rename = t->call->rename;
    bool changes_home = rename->directory != rename->new_directory;
    struct fs_node *from, *n, *to, *replaced;
    bool is_permitted = false;
    int rc = find(t, rename->directory, rename->name, &from, &n);

    if (rc == 0)
        rc = find(t, rename->new_directory, rename->new_name, &to, &replaced);
    if (rc == 0)
        rc = may_take(t, n, t->call->expected, true, &is_permitted);
    if (rc == 0 && is_permitted)
        rc = may_enter(t, to, replaced, &is_permitted);
    if (rc == 0 && changes_home)
        rc = believe_move(t);
    if (rc != 0)
        return rc;
    if (!is_permitted)
        return skip(t, changes_home);
    note_closed(t, n);
    note_closed(t, replaced);
    rc = fs_serve_rename(t);
    if (rc == ENOTEMPTY || rc == EINVAL || rc == ELOOP) /* the last two: another client has moved the target below the directory */
        return skip(t, changes_home);
    return rc;
}

int fs_apply_buffered_call(struct fs_txn *t)
{
    switch (t->call->op_case) {
    case FS__CALL__OP_CREATE:
        return apply_create(t);
    case FS__CALL__OP_COMMIT:
        return apply_commit(t);
    case FS__CALL__OP_UNLINK:
        return apply_unlink(t);
    default:
        return apply_rename(t);
    }
}
