#include "cli/fs/mount_source.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/sys/clock.h"

#define RETRY_MS             1000u
#define SNAPSHOT_CACHE_BYTES (32u << 20)

static bool take_name(const char **text, const char *ends, char *out, size_t cap)
{
    size_t n = strcspn(*text, ends);

    snprintf(out, cap, "%.*s", (int)n, *text);
    *text += n;
    return n > 0 && n < cap;
}

bool mount_source_parse(struct mount_source *s, const char *text)
{
    const char *slash = strchr(text, '/');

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

static int open_snapshot(struct mount_source *s, uint32_t partition)
{
    struct journal_admin *a = &s->fs.client.admin;
    char journal[JOURNAL_NAME_MAX];
    struct root_read read = {.name = journal, .wants_manifest = true, .pin = s->snapshot};

    snprintf(journal, sizeof journal, FS_SERVICE "/%" PRIu32, partition);
    int rc = journal_admin_read(a, &read);
    if (rc == DFS_ENOTFOUND)
        journal_admin_fail(a, rc, "there is no snapshot '%s@%s'", s->name, s->snapshot);
    if (rc == 0 && ((rc = map_cache_new(SNAPSHOT_CACHE_BYTES, &s->cache)) != 0 ||
                    (rc = map_open_checkpoint(&a->client, read.manifest, s->cache, &s->map)) != 0))
        journal_admin_fail(a, rc, "cannot open the snapshot: %s", dfs_err_text(rc));
    root_read_release(&read);
    return rc;
}

static int open_partitions(struct mount_source *s)
{
    const struct partitions_options options = {.client = &s->fs.client.admin.client, .name = FS_SERVICE, .waits_out_outages = true};
    int rc = partitions_new(&options, &s->partitions);

    return rc == 0 ? 0 : fs_admin_fail(&s->fs, rc, "%s", dfs_err_text(rc));
}

int mount_source_open(struct mount_source *s, uint32_t patience_ms, struct mount_options *o)
{
    const struct journal_admin *a = &s->fs.client.admin;
    uint64_t end_ms = clock_mono_ms() + patience_ms;
    Fs__Entry *entry;
    int rc;

    while ((rc = fs_admin_get_entry(&s->fs, s->name, &entry)) < 0 && clock_mono_ms() < end_ms)
        sync_wait_for(a->sync, &(struct sync_wait){0}, RETRY_MS);
    if (rc != 0 || (rc = s->snapshot[0] != '\0' ? open_snapshot(s, entry->partition) : open_partitions(s)) != 0)
        return rc;
    o->objects = a->client.objects;
    o->partitions = s->partitions;
    o->snapshot = s->map;
    o->partition = entry->partition;
    o->file_system = entry->id;
    return 0;
}

void mount_source_close(struct mount_source *s, struct mount *m)
{
    map_free(s->map);
    mount_free(m);
    map_cache_free(s->cache);
    partitions_free(s->partitions);
}
