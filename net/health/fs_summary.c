/* Adds up file systems, and puts their usage into words. */
#include "net/health/fs_summary.h"

#include <stdio.h>
#include <string.h>

#include "net/text/reporter.h"

static bool is_near(uint64_t used, uint64_t quota)
{
    return quota != 0 && (double)used * 100 >= (double)quota * FS_FULL_PERCENT;
}

bool fs_is_nearly_full(const struct fs_report *r)
{
    return is_near(r->bytes, r->quota_bytes) || is_near(r->files, r->quota_files);
}

static double used_share(const struct subvolume_usage *s)
{
    double of_bytes = s->quota_bytes != 0 ? (double)s->bytes / (double)s->quota_bytes : 0;
    double of_files = s->quota_files != 0 ? (double)s->files / (double)s->quota_files : 0;

    return of_bytes > of_files ? of_bytes : of_files;
}

static bool is_fuller(const struct subvolume_usage *a, const struct subvolume_usage *b)
{
    if (used_share(a) < used_share(b))
        return false;
    return used_share(a) > used_share(b) || a->bytes > b->bytes;
}

void fullest_subvolumes_add(struct fullest_subvolumes *all, const struct subvolume_usage *s)
{
    uint32_t at = all->listed;

    while (at > 0 && is_fuller(s, &all->list[at - 1]))
        at--;
    if (at == SUBVOLUMES_LISTED_MAX)
        return;
    all->listed += all->listed < SUBVOLUMES_LISTED_MAX;
    memmove(&all->list[at + 1], &all->list[at], (all->listed - 1 - at) * sizeof *s);
    all->list[at] = *s;
}

void fs_summary_add(struct fs_summary *s, const struct fs_status *fs)
{
    uint32_t at = s->listed;

    s->count++;
    s->full += fs_is_nearly_full(&fs->report);
    s->bytes += fs->report.bytes;
    s->files += fs->report.files;
    s->trash_bytes += fs->report.trash_bytes;
    s->trash_files += fs->report.trash_files;
    s->pinned_bytes += fs->pinned_bytes;
    s->mounts += fs->report.mounts;
    while (at > 0 && strverscmp(fs->report.name, s->list[at - 1].report.name) < 0)
        at--;
    if (at == FILE_SYSTEMS_LISTED_MAX)
        return;
    s->listed += s->listed < FILE_SYSTEMS_LISTED_MAX;
    memmove(&s->list[at + 1], &s->list[at], (s->listed - 1 - at) * sizeof *fs);
    s->list[at] = *fs;
}

const char *fs_summary_describe(const struct fs_summary *s, char out[FS_SUMMARY_TEXT_MAX])
{
    int n = snprintf(out, FS_SUMMARY_TEXT_MAX, "File systems have %.40s running.",
                     phrase_count(s->gateways, "gateway", "gateways").text);

    if (s->count > 0)
        n += snprintf(out + n, FS_SUMMARY_TEXT_MAX - (size_t)n, " %.48s %.40s (%.20s), and %.40s (%.20s) in the trash.",
                      phrase_count(s->count, "file system has", "file systems have").text, phrase_files(s->files).text,
                      phrase_bytes(s->bytes).text, phrase_files(s->trash_files).text, phrase_bytes(s->trash_bytes).text);
    if (s->pinned_bytes > 0)
        n += snprintf(out + n, FS_SUMMARY_TEXT_MAX - (size_t)n, " Snapshots and backups keep at least %.20s more.",
                      phrase_bytes(s->pinned_bytes).text);
    if (s->counted < s->partitions)
        snprintf(out + n, FS_SUMMARY_TEXT_MAX - (size_t)n, " %.48s not reported.",
                 phrase_count(s->partitions - s->counted, "partition has", "partitions have").text);
    else if (s->count == 0)
        snprintf(out + n, FS_SUMMARY_TEXT_MAX - (size_t)n, " There is no file system; `dfs fs create` makes one.");
    return out;
}

static void append_count(char out[FS_SUMMARY_TEXT_MAX], uint32_t count, const char *one, const char *many)
{
    size_t length = strlen(out);

    if (count != 0)
        snprintf(out + length, FS_SUMMARY_TEXT_MAX - length, ", %.40s", phrase_count(count, one, many).text);
}

const char *fs_usage_describe(const struct fs_report *r, char out[FS_SUMMARY_TEXT_MAX])
{
    snprintf(out, FS_SUMMARY_TEXT_MAX, "%.40s%s%.40s, %.20s%s%.20s, %.40s", phrase_files(r->files).text,
             r->quota_files != 0 ? " of " : "", r->quota_files != 0 ? phrase_number(r->quota_files).text : "",
             phrase_bytes(r->bytes).text, r->quota_bytes != 0 ? " of " : "",
             r->quota_bytes != 0 ? phrase_bytes(r->quota_bytes).text : "", phrase_count(r->mounts, "mount", "mounts").text);
    append_count(out, r->pins.snapshots, "snapshot", "snapshots");
    append_count(out, r->pins.claims, "read-only claim", "read-only claims");
    append_count(out, r->pins.clones, "unfinished clone", "unfinished clones");
    size_t used = strlen(out);

    if (r->collection[0] != '\0')
        snprintf(out + used, FS_SUMMARY_TEXT_MAX - used, ", collection %s", r->collection);
    return out;
}
