#include "master/health/file_count.h"

#include <stdio.h>

#include "master/health/node_health.h"
#include "master/topology/volume_layout.h"

static uint64_t files_in(const struct topo_volume *v, uint32_t copies)
{
    uint64_t files = 0;

    for (const struct replica *r = v->replicas; r < v->replicas + copies; r++)
        if (r->file_count > r->delete_count && r->file_count - r->delete_count > files)
            files = r->file_count - r->delete_count;
    return files;
}

static void count_sole(const struct topo_volume *v, uint64_t files, bool by_choice)
{
    struct node_health *h = node_health_of(v->replicas[0].node);

    if (h == NULL)
        return;
    h->counting.files += files;
    h->counting.by_choice += by_choice ? files : 0;
    h->counting.volume_id = v->id;
}

static void count_volume(struct topo_volume *v, void *arg)
{
    struct file_count *c = arg;
    uint32_t copies = topo_volume_named(v), wanted = replica_placement_copies(v->layout->placement);
    uint64_t files = files_in(v, copies);

    if (files == 0)
        return;
    c->files += files;
    c->lacking += copies < wanted ? files : 0;
    c->lacking_volumes += copies < wanted;
    if (copies == 1) {
        c->sole += files;
        count_sole(v, files, wanted == 1);
        return;
    }
    c->least = c->least == 0 || copies < c->least ? copies : c->least;
    c->most = copies > c->most ? copies : c->most;
    for (uint32_t i = 0; i < copies; i++)
        c->foreign |= !v->replicas[i].node->keeps_sets;
}

bool file_count_step(struct file_count *c, struct topology *t, uint64_t now_s)
{
    if (c->cursor == 0)
        c->began_s = now_s;
    if (topology_scan(t, &c->cursor, count_volume, c) && c->cursor < t->bucket_count)
        return false;
    TOPOLOGY_FOREACH_NODE(n, t) {
        if (n->health == NULL)
            continue;
        if (n->up)
            n->health->sole = n->health->counting;
        n->health->counting = (struct sole_files){0};
    }
    return true;
}

/* ---- in words ---- */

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
    finding_say(text, "If %s dies now, %s %s none left%s.", url, phrase_files(most.files).text, most.files == 1 ? "has" : "have", why);
    if (servers > 1)
        finding_say(text, "%s the only copy of some files.", phrase_count(servers - 1, "more server has", "more servers have").text);
}

void file_count_say(const struct file_count *c, const struct topology *t, bool checked, char *text)
{
    uint64_t safe = c->files - c->sole;
    char copies[64] = "one copy";

    if (safe > 0)
        snprintf(copies, sizeof copies, "%u%s%s copies", c->least, c->most > c->least ? " or more" : "",
                 checked && !c->foreign ? " checked" : "");
    if (c->files == 0)
        finding_say(text, "No server has reported a file.");
    else if (c->files == 1)
        finding_say(text, "The one file has %s.", copies);
    else if (safe == 0 || c->sole == 0)
        finding_say(text, "All %s have %s.", phrase_files(c->files).text, copies);
    else
        finding_say(text, "Of %s, %s %s %s.", phrase_files(c->files).text, phrase_number(safe).text, safe == 1 ? "has" : "have",
                    copies);
    say_weakest(t, text);
}
