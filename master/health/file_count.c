/* Counts the files of the cluster by their number of replicas, and describes the result. */
#include "master/health/file_count.h"

#include <stdio.h>

#include "master/base/registers.h"
#include "master/health/site_loss.h"
#include "master/sets/node_health.h"
#include "master/topology/volume_layout.h"

/* The replicas of a volume that a client could read now. */
struct present {
    uint64_t files;
    uint32_t replicas;
    bool has_legacy;
    struct node_health *holder; /* of one of them */
};

static struct present present_of(const struct topo_volume *v)
{
    struct present p = {0};

    for (const struct replica *r = v->replicas, *end = r + topo_volume_named(v); r < end; r++) {
        if (node_health_of(r->node) == NULL || r->node->health->down_s != 0)
            continue;
        p.replicas++;
        p.has_legacy |= !r->node->keeps_sets;
        p.holder = r->node->health;
        p.files = max_u64(p.files, replica_live_files(r));
    }
    return p;
}

void data_share_add(struct data_share *share, enum collection_role role, uint64_t needles)
{
    share->needles += needles;
    share->files += role == COLLECTION_USER ? needles : 0;
    share->has_s3_content |= role == COLLECTION_S3;
    share->has_fs_content |= role == COLLECTION_FS;
    share->has_journals |= collection_holds_journals(role);
}

struct walk {
    struct file_count *count;
    struct site_survey *sites;
};

static void count_volume(struct topo_volume *v, void *arg)
{
    const struct walk *w = arg;
    struct file_count *c = w->count;
    uint32_t wanted = replica_placement_copies(v->layout->placement);
    enum collection_role role = volume_layout_role(v->layout);
    struct present p = present_of(v);

    if (p.files == 0)
        return;
    site_survey_add(w->sites, v, p.files);
    data_share_add(&c->all, role, p.files);
    if (p.replicas < wanted)
        data_share_add(&c->under_replicated, role, p.files);
    c->under_replicated_volumes += p.replicas < wanted;
    if (p.replicas == 1) {
        c->sole_needles += p.files;
        data_share_add(&p.holder->counting.data, role, p.files);
        p.holder->counting.by_choice += wanted == 1 ? p.files : 0;
        p.holder->counting.volume_id = v->id;
        return;
    }
    data_share_add(&c->safe, role, p.files);
    c->least = c->least == 0 || p.replicas < c->least ? p.replicas : c->least;
    c->most = p.replicas > c->most ? p.replicas : c->most;
    c->has_legacy |= p.has_legacy;
}

static void begin(struct file_count *c, const struct monitor *monitor)
{
    const struct fsm_journals *j = registers_of(monitor->raft);

    c->began_s = loop_wall_s(monitor->loop);
    c->began_ms = loop_now_ms(monitor->loop);
    for (uint32_t i = 0; i < j->count; i++) {
        c->has_vdisks |= j->all[i].reg.kind == JOURNAL_KIND_DISK;
        c->has_s3 |= j->all[i].reg.kind == JOURNAL_KIND_MAP;
        c->has_fs |= j->all[i].reg.kind == JOURNAL_KIND_FS;
    }
}

bool file_count_step(struct file_count *c, struct monitor *monitor, struct site_survey *sites)
{
    struct topology *t = monitor->topology;
    struct walk w = {c, sites};

    if (c->cursor == 0) {
        begin(c, monitor);
        site_survey_begin(sites);
    }
    if (topology_scan(t, &c->cursor, count_volume, &w) && c->cursor < t->bucket_count)
        return false;
    site_survey_end(sites);
    TOPOLOGY_FOREACH_NODE(n, t) {
        if (n->health == NULL)
            continue;
        if (n->up && n->health->down_s == 0)
            n->health->sole = n->health->counting;
        n->health->counting = (struct sole_files){0};
    }
    return true;
}

/* ---- the description ---- */

#define PARTS 4u /* files, S3, file systems and virtual disks */

/* Joins the texts that are not empty. */
static struct data_phrase list_of(const char *const parts[PARTS], const char *conjunction, bool is_each_singular)
{
    size_t left = 0, n = 0;

    for (size_t i = 0; i < PARTS; i++)
        left += parts[i][0] != '\0';
    struct data_phrase out = {.is_singular = is_each_singular && left == 1};

    for (size_t i = 0; i < PARTS && n < sizeof out.text; i++) {
        if (parts[i][0] == '\0')
            continue;
        if (--left == 1)
            n += (size_t)snprintf(out.text + n, sizeof out.text - n, "%s %s ", parts[i], conjunction);
        else
            n += (size_t)snprintf(out.text + n, sizeof out.text - n, "%s%s", parts[i], left > 0 ? ", " : "");
    }
    return out;
}

struct data_phrase data_share_phrase(const struct data_share *share, const struct file_count *c)
{
    bool has_s3 = share->has_s3_content || (share->has_journals && c->has_s3);
    bool has_fs = share->has_fs_content || (share->has_journals && c->has_fs);
    bool has_vdisks = share->has_journals && (c->has_vdisks || (!c->has_s3 && !c->has_fs));

    return list_of((const char *[]){share->files > 0 || share->needles == 0 ? phrase_blobs(share->files).text : "",
                                    has_s3 ? "S3 data" : "", has_fs ? "file system data" : "",
                                    has_vdisks ? "virtual disk data" : ""},
                   "and", share->files == 1 || (share->files == 0 && share->needles > 0));
}

struct data_phrase gateway_data_phrase(const struct file_count *c, const char *conjunction)
{
    bool has_vdisks = c->has_vdisks || (!c->has_s3 && !c->has_fs);

    return list_of(
        (const char *[]){"", c->has_s3 ? "S3 buckets" : "", c->has_fs ? "file systems" : "", has_vdisks ? "virtual disks" : ""},
        conjunction, false);
}

static struct data_phrase phrase_everything(const struct file_count *c, const struct findings *report)
{
    const struct s3_summary *s3 = &report->s3;
    const struct fs_summary *fs = &report->fs;
    char objects[64] = "", file_systems[64] = "";

    if (s3->counted < s3->partitions || (c->has_s3 && s3->partitions == 0))
        snprintf(objects, sizeof objects, "the S3 objects");
    else if (c->has_s3)
        snprintf(objects, sizeof objects, "%.32s S3 %s", phrase_number(s3_current_objects(&s3->totals)).text,
                 s3_current_objects(&s3->totals) == 1 ? "object" : "objects");
    if (fs->counted < fs->partitions || (c->has_fs && fs->partitions == 0))
        snprintf(file_systems, sizeof file_systems, "the file systems");
    else if (fs->count > 0)
        snprintf(file_systems, sizeof file_systems, "%.48s", phrase_count(fs->count, "file system", "file systems").text);
    return list_of(
        (const char *[]){c->all.files > 0 ? phrase_blobs(c->all.files).text : "", objects, file_systems,
                         report->vdisks.count > 0 ? phrase_count(report->vdisks.count, "virtual disk", "virtual disks").text : ""},
        "and", false);
}

static void say_weakest(const struct file_count *c, const struct topology *t, char *text)
{
    struct sole_files most = {0};
    const char *url = NULL, *why = "";
    uint32_t servers = 0;

    TOPOLOGY_FOREACH_NODE(n, t) {
        if (!n->up || n->health == NULL || n->health->sole.data.needles == 0)
            continue;
        servers++;
        if (n->health->sole.data.needles > most.data.needles) {
            most = n->health->sole;
            url = n->url;
        }
    }
    if (url == NULL)
        return;
    struct data_phrase data = data_share_phrase(&most.data, c);

    if (most.by_choice == most.data.needles)
        why = data.is_singular ? ": it was written with replication 000" : ": they were written with replication 000";
    finding_say(text, "If %s fails now, %s %s no replica left%s.", url, data.text, data.is_singular ? "has" : "have", why);
    if (servers > 1)
        finding_say(text, "%s the only replica of some blobs.",
                    phrase_count(servers - 1, "more server has", "more servers have").text);
}

/* The needles of the gateways mean nothing to a user, so their objects and disks are counted instead. */
static void say_with_gateways(const struct file_count *c, const struct findings *report, const char *replicas, char *text)
{
    struct data_phrase all = phrase_everything(c, report);

    if (all.text[0] != '\0')
        finding_say(text, "The cluster stores %s.", all.text);
    finding_say(text, "%s has %s.", c->safe.needles == 0 || c->sole_needles == 0 ? "All data" : "Only part of the data", replicas);
}

void file_count_say(const struct file_count *c, const struct topology *t, const struct findings *report, bool verified, char *text)
{
    uint64_t files = c->all.files, safe = c->safe.files;
    char replicas[64] = "one replica";

    if (c->safe.needles > 0)
        snprintf(replicas, sizeof replicas, "%u%s%s replicas", c->least, c->most > c->least ? " or more" : "",
                 verified && !c->has_legacy ? " verified" : "");
    if (c->all.needles == 0)
        finding_say(text, "The cluster is empty, or its first blobs have not been counted yet.");
    else if (c->all.needles > files)
        say_with_gateways(c, report, replicas, text);
    else if (files == 1)
        finding_say(text, "The one blob has %s.", replicas);
    else if (safe == 0 || safe == files)
        finding_say(text, "All %s have %s.", phrase_blobs(files).text, replicas);
    else
        finding_say(text, "Of %s, %s %s %s.", phrase_blobs(files).text, phrase_number(safe).text, safe == 1 ? "has" : "have",
                    replicas);
    say_weakest(c, t, text);
}
