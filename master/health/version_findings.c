/* The note that the nodes of a cluster run different versions. */
#include "master/health/cluster_findings.h"

#define VERSIONS_NAMED 4u

struct version_counts {
    struct version_count {
        const struct node_version *version;
        uint32_t masters, servers;
    } list[VERSIONS_NAMED + 1]; /* the last one counts all further versions */
    uint32_t count;
};

static struct version_count *count_of(struct version_counts *all, const struct node_version *version)
{
    for (uint32_t i = 0; i < all->count; i++)
        if (i == VERSIONS_NAMED || node_version_equal(all->list[i].version, version))
            return &all->list[i];
    all->list[all->count].version = version;
    return &all->list[all->count++];
}

static void say_count(char *text, const char *name, const struct version_count *c)
{
    finding_say(text, "%s%s%s %s %s.", c->masters > 0 ? phrase_count(c->masters, "master", "masters").text : "",
                c->masters > 0 && c->servers > 0 ? " and " : "",
                c->servers > 0 ? phrase_count(c->servers, "volume server", "volume servers").text : "",
                c->masters + c->servers == 1 ? "runs" : "run", name);
}

void check_versions(const struct monitor *monitor, struct findings *out)
{
    const struct raft_view *view = raft_view(monitor->raft);
    struct finding f = finding_of(FINDING_VERSIONS, SEVERITY_FINE, "");
    struct version_counts all = {0};

    for (const struct raft_member *member = view->members; member < view->members + view->member_count; member++)
        if (member->up && member->version.release[0] != '\0')
            count_of(&all, &member->version)->masters++;
    TOPOLOGY_FOREACH_NODE(n, monitor->topology)
        if (n->up)
            count_of(&all, &n->version)->servers++;
    if (all.count < 2)
        return;
    finding_say(f.what, "The cluster runs mixed versions.");
    for (uint32_t i = 0; i < all.count; i++)
        say_count(f.what, i < VERSIONS_NAMED ? node_version_describe(all.list[i].version).text : "other versions", &all.list[i]);
    finding_say(f.doing, "The versions work together, but some features need the new one on all nodes.");
    finding_say(f.advice, "Upgrade the remaining nodes one at a time. `dfs node ls` shows the version of each.");
    findings_add(out, &f);
}
