/* Resolves a path at the holder, and prints its entries a page at a time. */
#include "cli/fs/fs_ls.h"

#include <stdio.h>
#include <sys/stat.h>

#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_open.h"
#include "cli/fs/user_access.h"
#include "gateway/fs/store/rows.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/json_print.h"

#define TOOL "ls"

struct listing {
    struct fs_address address;
    struct fs_admin admin;
    Fs__Entry *entry;
    bool as_json;
    struct table table;
    char last[FS_NAME_MAX + 1]; /* the name that was printed last */
    uint64_t snapshot_tag;      /* of the one to read, or 0 */
};

static const struct table_column columns[] = {{"SIZE", TABLE_RIGHT}, {"WRITTEN", TABLE_LEFT}, {"NAME", TABLE_LEFT}};
static const struct table_column snapshot_columns[] = {{"TAKEN", TABLE_LEFT}, {"NAME", TABLE_LEFT}};
static const struct table_column version_columns[] = {
    {"TAKEN", TABLE_LEFT}, {"NAME", TABLE_LEFT}, {"SIZE", TABLE_RIGHT}, {"WRITTEN", TABLE_LEFT}};

static int fail_to_decode(struct listing *l)
{
    return fs_admin_fail(&l->admin, DFS_EPROTO, "cannot decode the gateway's response");
}

static void put_attributes(struct jsonw *w, const Fs__Inode *inode)
{
    jsonw_put_bool(w, "directory", S_ISDIR(inode->mode));
    jsonw_put_u64(w, "size", S_ISDIR(inode->mode) ? 0 : inode->size);
    jsonw_put_i64(w, "written", inode->mtime_s);
}

static void add_attributes(struct table *t, const Fs__Inode *inode)
{
    table_bytes(t, S_ISDIR(inode->mode) ? 0 : inode->size);
    table_time(t, inode->mtime_s > 0 ? (uint64_t)inode->mtime_s : 0);
}

static void print_as_json(struct bytes name, const Fs__Inode *inode)
{
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_string(&w, "name", name);
    put_attributes(&w, inode);
    jsonw_object_end(&w);
    json_print(&w);
}

static int print_entry(struct listing *l, struct bytes name, const Fs__Inode *inode)
{
    char shown[FS_NAME_MAX + sizeof "/"];

    if (inode == NULL || name.n == 0 || name.n > FS_NAME_MAX)
        return fail_to_decode(l);
    snprintf(l->last, sizeof l->last, "%.*s", (int)name.n, name.p);
    if (l->as_json) {
        print_as_json(name, inode);
        return 0;
    }
    snprintf(shown, sizeof shown, "%s%s", l->last, S_ISDIR(inode->mode) ? "/" : "");
    add_attributes(&l->table, inode);
    table_name(&l->table, bytes_str(shown));
    return 0;
}

static int print_directory(struct listing *l, uint64_t id)
{
    struct arena kept = l->admin.arena;
    bool has_more = true;
    int rc = 0;

    while (rc == 0 && has_more) {
        Fs__List *list = FS_MESSAGE(List, list, .directory = id, .after = fs_binary(bytes_str(l->last)), .limit = FS_LIST_MAX,
                                    .wants_inodes = true);
        Fs__Result *page;

        l->admin.arena = (struct arena){0};
        rc = fs_admin_call(&l->admin, l->entry, FS_CALL(LIST, list, list), &page);
        has_more = rc == 0 && page->has_more && page->n_entries > 0;
        for (size_t i = 0; rc == 0 && i < page->n_entries; i++) {
            const Fs__DirectoryEntry *e = page->entries[i];

            rc = print_entry(l, bytes_of(e->name.data, e->name.len), e->inode);
        }
        arena_release(&l->admin.arena);
    }
    l->admin.arena = kept;
    return rc;
}

/* Symbolic links are not followed. */
static int print_path(struct listing *l)
{
    uint64_t id = FS_ROOT_ID;

    for (const char *rest = l->address.path; *rest != '\0'; rest += strspn(rest, "/")) {
        struct bytes name = bytes_of(rest, strcspn(rest, "/"));
        Fs__Lookup *lookup = FS_MESSAGE(Lookup, lookup, .directory = id, .name = fs_binary(name));
        Fs__Result *found;
        int rc = fs_admin_call(&l->admin, l->entry, FS_CALL(LOOKUP, lookup, lookup), &found);

        if (rc != 0)
            return rc;
        if (found->n_inodes == 0)
            return fail_to_decode(l);
        rest += name.n;
        if (*rest == '\0' && !S_ISDIR(found->inodes[0]->mode))
            return print_entry(l, name, found->inodes[0]);
        id = found->inodes[0]->id;
    }
    return print_directory(l, id);
}

/* ---- snapshots ---- */

static int browse(struct listing *l, struct user_access *a, struct arena *arena, Fs__Result **out)
{
    Fs__Browse *call = FS_MESSAGE(Browse, browse, .path = fs_binary(bytes_str(a->path)), .after = fs_binary(bytes_str(l->last)));
    int rc = user_access_call(
        a, FS_MESSAGE(UserRequest, user_request, .browse = call, .snapshot = a->snapshot, .snapshot_tag = l->snapshot_tag), arena,
        out);

    return rc == 0 ? 0 : fs_admin_fail(&l->admin, rc, "%s", a->error);
}

static int print_page(struct listing *l, const char *path, const Fs__Result *page)
{
    int rc = page->n_inodes == 1 ? 0 : fail_to_decode(l);

    if (rc == 0 && !S_ISDIR(page->inodes[0]->mode))
        return print_entry(l, bytes_str(basename(path)), page->inodes[0]);
    for (size_t i = 0; rc == 0 && i < page->n_entries; i++)
        rc = print_entry(l, fs_bytes(page->entries[i]->name), page->entries[i]->inode);
    return rc;
}

static int print_from_snapshot(struct listing *l, struct user_access *a)
{
    bool has_more = true;
    int rc = 0;

    while (rc == 0 && has_more) {
        struct arena arena = {0};
        Fs__Result *page;

        rc = browse(l, a, &arena, &page);
        has_more = rc == 0 && page->has_more && page->n_entries > 0;
        if (rc == 0)
            rc = print_page(l, a->path, page);
        arena_release(&arena);
    }
    return rc;
}

/* The first row chooses the columns. */
static void print_snapshot(struct listing *l, const Fs__Snapshot *s, const Fs__Inode *inode)
{
    struct jsonw w;

    if (l->as_json) {
        jsonw_init(&w, false);
        jsonw_object(&w);
        jsonw_put_str(&w, "name", s->name);
        jsonw_put_u64(&w, "created", s->created_s);
        put_attributes(&w, inode);
        jsonw_object_end(&w);
        json_print(&w);
        return;
    }
    if (l->table.cell_count == 0 && S_ISDIR(inode->mode))
        table_begin(&l->table, stdout, snapshot_columns, ARRAY_LEN(snapshot_columns));
    else if (l->table.cell_count == 0)
        table_begin(&l->table, stdout, version_columns, ARRAY_LEN(version_columns));
    table_time(&l->table, s->created_s);
    table_name(&l->table, bytes_str(s->name));
    if (l->table.columns == version_columns)
        add_attributes(&l->table, inode);
}

/* The attributes of a directory do not show what has changed below it. */
static bool is_same_version(const Fs__Inode *a, const Fs__Inode *b)
{
    return !S_ISDIR(a->mode) && a->id == b->id && a->data_version == b->data_version && a->size == b->size &&
           a->mtime_s == b->mtime_s && a->mtime_ns == b->mtime_ns;
}

/* Leaves out the snapshots that lack the path, in which it was closed, or that a plan has removed meanwhile. */
static int print_if_changed(struct listing *l, struct user_access *a, const Fs__Snapshot *s, Fs__Inode *printed)
{
    struct arena arena = {0};
    Fs__Result *found;

    snprintf(a->snapshot, sizeof a->snapshot, "%s", s->name);
    l->snapshot_tag = s->tag;
    int rc = browse(l, a, &arena, &found);

    if (rc == 0 && found->n_inodes != 1)
        rc = fail_to_decode(l);
    if (rc == 0 && !is_same_version(found->inodes[0], printed)) {
        *printed = *found->inodes[0];
        print_snapshot(l, s, printed);
    }
    arena_release(&arena);
    return rc == ENOENT || rc == ENOTDIR || rc == ESTALE || rc == EACCES || rc == ENXIO ? 0 : rc;
}

static int print_snapshots(struct listing *l, struct user_access *a)
{
    struct arena arena = {0};
    Fs__Inode printed = FS__INODE__INIT;
    Fs__Result *list;
    int rc = browse(l, a, &arena, &list);

    for (size_t i = 0; rc == 0 && i < list->n_snapshots; i++)
        rc = print_if_changed(l, a, list->snapshots[i], &printed);
    if (rc == 0 && printed.id == 0 && !l->as_json)
        fputs("No snapshot that you may read has this path.\n", stderr);
    arena_release(&arena);
    return rc;
}

/* ---- the command ---- */

static int end_listing(struct listing *l, const char *text, int rc)
{
    if (table_end(&l->table) != 0)
        rc = fs_admin_fail(&l->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    return rc == 0 ? 0 : tool_complain(TOOL, "cannot list '%.200s': %s", text, l->admin.client.admin.error);
}

static int list_for_user(struct listing *l, const struct tool_options *o, const char *text)
{
    const char *why = user_access_check(o, text);
    struct user_access a;

    if (why == NULL && o->lists_snapshots == (o->snapshot[0] != '\0' || user_access_names_snapshot(text)))
        why = "either list the -snapshots, or name one with -snapshot or as fs://NAME@SNAP/PATH";
    if (why != NULL)
        return tool_usage(TOOL, why);
    table_begin(&l->table, stdout, columns, ARRAY_LEN(columns));
    int rc = user_access_open(&a, TOOL, o, text);

    if (rc != 0)
        rc = fs_admin_fail(&l->admin, rc, "%s", a.error);
    else
        rc = o->lists_snapshots ? print_snapshots(l, &a) : print_from_snapshot(l, &a);
    user_access_close(&a);
    return end_listing(l, text, rc);
}

static bool has_options(const struct tool_options *o)
{
    return o->names_collection || o->volumes[0] != '\0' || o->only_ids || o->since[0] != '\0' || o->until[0] != '\0';
}

int tool_ls_directory(const struct tool_options *o, int argc, char **argv)
{
    struct listing l = {.as_json = o->json};

    if (argc == 0)
        return tool_usage(TOOL, "name an fs:// address, or a path inside a mount, such as .");
    if (argc != 1 || has_options(o))
        return tool_usage(TOOL,
                          "an fs:// address takes no other address, and none of -collection, -volumes, -ids, -since and -until");
    if (o->lists_snapshots || o->snapshot[0] != '\0' || o->key_file[0] != '\0' || user_access_names_snapshot(argv[0]))
        return list_for_user(&l, o, argv[0]);
    if (strcmp(argv[0], FS_SCHEME) == 0)
        return tool_usage(TOOL, "name a file system after fs://; `dfs fs ls` lists them");
    const char *why = fs_address_parse(argv[0], &l.address);

    if (why != NULL)
        return tool_usage(TOOL, why);
    if (fs_admin_open(&l.admin, TOOL, o) != 0)
        return 1;
    table_begin(&l.table, stdout, columns, ARRAY_LEN(columns));
    int rc = fs_admin_get_entry(&l.admin, l.address.name, &l.entry);

    if (rc == 0)
        rc = print_path(&l);
    int status = end_listing(&l, argv[0], rc);

    fs_admin_close(&l.admin);
    return status;
}
