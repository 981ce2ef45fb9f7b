#include "cli/mount/mount_source.h"

#include <stdio.h>

#include "cli/fs/known_gateways.h"
#include "gateway/fs/base/task.h"
#include "gateway/journal/pin_scope.h"
#include "gateway/journal/snapshot_use.h"
#include "gateway/tools/fs/fs_pins.h"
#include "needle/err.h"
#include "net/client/master_follower.h"
#include "net/client/master_lists.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define RETRY_MS             1000u
#define SNAPSHOT_CACHE_BYTES (32u << 20)

static bool take_name(const char **text, const char *ends, char *out, size_t cap)
{
    size_t n = strcspn(*text, ends);

    snprintf(out, cap, "%.*s", (int)n, *text);
    *text += n;
    return n > 0 && n < cap;
}

/* The masters may be URLs, so the slashes of "://" do not count, and neither does one that ends a URL. */
static const char *first_slash(const char *text)
{
    const char *slash = strchr(text, '/');

    while (slash != NULL && slash > text && slash[-1] == ':' && slash[1] == '/') {
        slash = strchr(slash + 2, '/');
        if (slash != NULL && slash[-1] != ':' && (slash[1] == ':' || slash[1] == ','))
            slash = strchr(slash + 1, '/');
    }
    return slash;
}

bool mount_source_parse(struct mount_source *s, const char *text)
{
    const char *slash = first_slash(text);

    if (slash != NULL && slash > text && slash[-1] == ':') {
        s->masters = bytes_of(text, (size_t)(slash - 1 - text));
        text = slash + 1;
    }
    if (!take_name(&text, "@/", s->name, sizeof s->name) || !fs_is_valid_name(s->name))
        return false;
    /* A colon would name a pin that is no snapshot. */
    if (*text == '@' && (text++, !take_name(&text, "/:", s->snapshot, sizeof s->snapshot)))
        return false;
    s->directory = bytes_str(text);
    return *text == '\0' || *text == '/';
}

static struct bytes top_directory(const struct mount_source *s)
{
    const char *path = s->directory.p + strspn(s->directory.p, "/");

    return bytes_of(path, strcspn(path, "/"));
}

/* A confined key or snapshot begins at the root of its subvolume.  Returns false if the directory is elsewhere. */
static bool skip_subvolume(struct mount_source *s, const char *name)
{
    struct bytes top = top_directory(s);

    s->directory = bytes_str(top.p + top.n);
    return top.n == 0 || bytes_eq(top, bytes_str(name));
}

static int enter_scope(struct mount_source *s, const struct fs_pin *pin)
{
    Fs__Subvolume *subvolume;
    int rc = fs_pin_get_subvolume(&s->fs, pin, "", &subvolume);

    if (rc == 0 && !skip_subvolume(s, subvolume->name))
        return fs_admin_fail(&s->fs, ENOENT, "the snapshot is only for the subvolume '%s/%s'", s->name, subvolume->name);
    return rc;
}

static int open_checkpoint(struct mount_source *s, struct bytes manifest)
{
    int rc = map_cache_new(SNAPSHOT_CACHE_BYTES, &s->cache);

    if (rc == 0)
        rc = map_open_checkpoint(&s->fs.client.admin.client, manifest, s->cache, &s->map);
    return rc == 0 ? 0 : fs_admin_fail(&s->fs, rc, "cannot open the snapshot: %s", dfs_err_text(rc));
}

static int open_snapshot(struct mount_source *s, const Fs__Entry *entry, struct mount_options *o)
{
    char directory[FS_NAME_MAX + 1];
    struct fs_pin pin;

    snprintf(directory, sizeof directory, "%.*s", (int)o->top_directory.n, o->top_directory.p);
    int rc = fs_pin_resolve(&s->fs, entry, s->snapshot, directory, &pin);
    if (rc == 0 && pin.subvolume != 0)
        rc = enter_scope(s, &pin);
    if (rc != 0)
        return rc;
    struct fs_pin_text name = fs_pin_format(&pin);
    struct root_read read = {.id = pin.journal_id, .wants_manifest = true, .pin = name.text};

    o->subvolume = pin.subvolume;
    rc = journal_admin_use_snapshot(&s->fs.client.admin, pin.journal_id, name.text, &s->use);
    if (rc == 0)
        rc = journal_admin_read(&s->fs.client.admin, &read);
    if (rc == 0)
        rc = open_checkpoint(s, read.manifest);
    root_read_release(&read);
    return rc;
}

static int open_partitions(struct mount_source *s)
{
    const struct partitions_options options = {.client = &s->fs.client.admin.client,
                                               .name = FS_SERVICE,
                                               .waits_out_outages = true,
                                               .key = s->key.id != 0 ? &s->key : NULL,
                                               .on_gateways = s->gateways != NULL ? known_gateways_take : NULL,
                                               .gateways_arg = s->gateways};
    int rc = partitions_new(&options, &s->partitions);

    return rc == 0 ? 0 : fs_admin_fail(&s->fs, rc, "%s", dfs_err_text(rc));
}

static int attach(struct mount_source *s, struct mount_options *o)
{
    char head[FS_TASK_HEAD_MAX];
    struct bytes request = fs_task_encode(FS_MESSAGE(Task, task, .snapshot = s->snapshot), head, sizeof head), response;
    const struct partition_call call = {
        .index = s->key.index, .request = request, .kind = PARTITION_TASK, .data = o->top_directory};
    int rc = partition_client_send(&s->fs.client, s->partitions, &call, &response);

    if (rc == DFS_ENOTFOUND)
        return fs_admin_fail(
            &s->fs, rc,
            "the file system has no snapshot '%s' that this key may mount. A key without -past reaches none that is "
            "older than itself, and one that squashes reads snapshots only with `dfs get -snapshot`",
            s->snapshot);
    if (rc != 0)
        return rc;
    const Fs__Key *key = arena_unpack(&s->fs.arena, &fs__key__descriptor, response);
    if (key == NULL || !fs_is_valid_name(key->name))
        return fs_admin_fail(&s->fs, DFS_EPROTO, "cannot decode the gateway's response");
    if (strcmp(key->name, s->name) != 0)
        return fs_admin_fail(&s->fs, DFS_EDENIED, "the key is for the file system '%s', not for '%s'", key->name, s->name);
    uint64_t scope = pin_scope(s->snapshot);
    if (key->subvolume != 0 && !skip_subvolume(s, key->subvolume_name))
        return fs_admin_fail(&s->fs, DFS_EDENIED, "the %s is only for the subvolume '%s/%s'", scope != 0 ? "snapshot" : "key",
                             key->name, key->subvolume_name);
    o->subvolume = key->subvolume;
    o->mounted_subvolume = key->subvolume != 0 ? key->subvolume : key->mounted_subvolume;
    o->squashes_root = key->squash != FS__SQUASH__SQUASH_NONE;
    o->squashes_all = key->squash == FS__SQUASH__SQUASH_ALL;
    o->squash_uid = key->uid;
    o->squash_gid = key->gid;
    o->objects = s->fs.client.admin.client.objects;
    o->partitions = s->partitions;
    o->has_key = true;
    o->snapshot_name = s->snapshot[0] != '\0' ? s->snapshot : NULL;
    o->snapshot_tag = key->snapshot_tag;
    o->partition = s->key.index;
    o->file_system = key->file_system;
    o->rejects_changes = key->is_read_only;
    return 0;
}

static int open_with_key(struct mount_source *s, uint64_t end_ms, struct mount_options *o)
{
    int rc = open_partitions(s);

    if (rc != 0)
        return rc;
    while ((rc = attach(s, o)) == DFS_EUNAVAILABLE && clock_mono_ms() < end_ms)
        sync_wait_for(s->fs.client.admin.sync, &(struct sync_wait){0}, RETRY_MS);
    return rc;
}

int mount_source_follow(struct mount_source *s, const char *masters)
{
    if (s->key.id != 0)
        return known_gateways_new(&s->key, &s->gateways);
    if (s->masters.n != 0)
        master_list_set_origin(masters, "the source of the mount, which may be in /etc/fstab");
    int rc = rand_init();

    return rc == 0 ? master_follower_start(&(struct master_follower_options){.masters = masters}, &s->follower) : rc;
}

int mount_source_open(struct mount_source *s, uint32_t patience_ms, struct mount_options *o)
{
    const struct journal_admin *a = &s->fs.client.admin;
    uint64_t end_ms = clock_mono_ms() + patience_ms;
    Fs__Entry *entry;
    int rc;

    o->name = s->name;
    o->top_directory = top_directory(s);
    if (s->key.id != 0)
        return open_with_key(s, end_ms, o);
    while ((rc = fs_admin_get_entry(&s->fs, s->name, &entry)) < 0 && clock_mono_ms() < end_ms)
        sync_wait_for(a->sync, &(struct sync_wait){0}, RETRY_MS);
    if (rc != 0 || (rc = s->snapshot[0] != '\0' ? open_snapshot(s, entry, o) : open_partitions(s)) != 0)
        return rc;
    o->objects = a->client.objects;
    o->journals = &a->client;
    o->partitions = s->partitions;
    o->snapshot = s->map;
    o->partition = entry->partition;
    o->file_system = entry->id;
    return 0;
}

void mount_source_close(struct mount_source *s, struct mount *m)
{
    snapshot_use_free(s->use);
    map_free(s->map);
    mount_free(m);
    map_cache_free(s->cache);
    partitions_free(s->partitions);
    known_gateways_free(s->gateways);
    master_follower_free(s->follower);
}
