/* Counts the files of the cluster by their number of replicas, and describes the result. */
#include "master/health/file_count.h"

#include <stdio.h>

#include "master/health/node_health.h"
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

static void count_volume(struct topo_volume *v, void *arg)
{
    struct file_count *c = arg;
    uint32_t wanted = replica_placement_copies(v->layout->placement);
    struct present p = present_of(v);

    if (p.files == 0)
        return;
    c->files += p.files;
    c->under_replicated += p.replicas < wanted ? p.files : 0;
    c->under_replicated_volumes += p.replicas < wanted;
    if (p.replicas == 1) {
        c->sole += p.files;
        p.holder->counting.files += p.files;
        p.holder->counting.by_choice += wanted == 1 ? p.files : 0;
        p.holder->counting.volume_id = v->id;
        return;
    }
    c->least = c->least == 0 || p.replicas < c->least ? p.replicas : c->least;
    c->most = p.replicas > c->most ? p.replicas : c->most;
    c->has_legacy |= p.has_legacy;
}

bool file_count_step(struct file_count *c, struct topology *t, const struct loop *loop)
{
    if (c->cursor == 0) {
        c->began_s = loop_wall_s(loop);
        c->began_ms = loop_now_ms(loop);
    }
    if (topology_scan(t, &c->cursor, count_volume, c) && c->cursor < t->bucket_count)
        return false;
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

static void say_weakest(const struct topology *t, char *text)
{
    struct sole_files most = {0};
    const char *url = NULL, *why = "";
    uint32_t servers = 0;

    TOPOLOGY_FOREACH_NODE(n, t) {
        if (!n->up || n->health == NULL || n->health->sole.files == 0)
            continue;
        servers++;
        if (n->health->sole.files > most.files) {
            most = n->health->sole;
            url = n->url;
        }
    }
    if (url == NULL)
        return;
    if (most.by_choice == most.files)
        why = most.files == 1 ? ": it was written with replication 000" : ": they were written with replication 000";
    finding_say(text, "If %s fails now, %s %s no replica left%s.", url, phrase_files(most.files).text,
                most.files == 1 ? "has" : "have", why);
    if (servers > 1)
        finding_say(text, "%s the only replica of some files.",
                    phrase_count(servers - 1, "more server has", "more servers have").text);
}

void file_count_say(const struct file_count *c, const struct topology *t, bool verified, char *text)
{
    uint64_t safe = c->files - c->sole;
    char replicas[64] = "one replica";

    if (safe > 0)
        snprintf(replicas, sizeof replicas, "%u%s%s replicas", c->least, c->most > c->least ? " or more" : "",
                 verified && !c->has_legacy ? " verified" : "");
    if (c->files == 0)
        finding_say(text, "The cluster is empty, or its first files have not been counted yet.");
    else if (c->files == 1)
        finding_say(text, "The one file has %s.", replicas);
    else if (safe == 0 || c->sole == 0)
        finding_say(text, "All %s have %s.", phrase_files(c->files).text, replicas);
    else
        finding_say(text, "Of %s, %s %s %s.", phrase_files(c->files).text, phrase_number(safe).text, safe == 1 ? "has" : "have",
                    replicas);
    say_weakest(t, text);
}
